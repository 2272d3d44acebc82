//! `k8s://https://host:port`: drivers are pods.

use std::path::Path;

use libra_config::{DeployMode, Launch};

use super::{ClusterManager, Conf, Progress, set};

/// Location of the plug-in's jar in the container images. Older images have only this name, and newer ones have both.
const JAR_IN_IMAGE: &str = "local:///opt/libra/libra-spark-pools.jar";

pub(super) struct Kubernetes;

impl ClusterManager for Kubernetes {
    fn configure(&self, conf: &mut Conf, _: &Launch, id: &str, environment: &[(&str, &str)]) {
        // With this setting, spark-submit reports the driver's state until the driver ends.
        let wait = "spark.kubernetes.submission.waitAppCompletion";
        set(conf, wait, "true");
        let label = "spark.kubernetes.driver.label.libra-application";
        set(conf, label, id);
        for (name, value) in environment {
            set(conf, &format!("spark.kubernetes.driverEnv.{name}"), value);
        }
    }

    fn jar<'a>(&self, _: DeployMode, _: &'a str) -> Option<&'a str> {
        Some(JAR_IN_IMAGE)
    }

    fn progress(&self, output: &str) -> Progress {
        let waits_for = "Kubernetes to start the driver's pod";
        Progress::read(output, "submission ID ", ("phase: ", "Pending"), waits_for)
    }

    fn kill(&self, launch: &Launch, submission: &str, settings: &Path) -> Vec<String> {
        let master = launch.master.as_deref().unwrap_or_default();
        let settings = settings.display().to_string();
        let mut command = vec!["bin/spark-submit", "--master", master];
        command.extend(["--load-spark-defaults", "--properties-file", &settings]);
        command.extend(["--kill", submission]);
        command.into_iter().map(str::to_owned).collect()
    }

    /// Returns the settings that are needed to access Kubernetes.
    fn kill_conf(&self, launch: &Launch) -> Conf {
        let mut conf = launch.conf.clone();
        conf.retain(|key, _| key.starts_with("spark.kubernetes."));
        conf
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{check_commands, check_progress};
    use super::*;

    #[test]
    fn kubernetes_gets_its_own_commands() {
        check_commands(
            "k8s://https://api:6443",
            "cluster",
            "local:///opt/libra/libra-spark-pools.jar",
            "spark.kubernetes.submission.waitAppCompletion=true \
             spark.kubernetes.driver.label.libra-application=x \
             spark.kubernetes.driverEnv.SPARK_LIBRA_SECRET=s3cret",
            "bin/spark-submit --master k8s://https://api:6443 --load-spark-defaults \
             --properties-file /d/k.conf --kill d-1",
        );
    }

    #[test]
    fn the_driver_is_found_in_the_words_of_kubernetes() {
        let output = "\t phase: Pending\nINFO LoggingPodStatusWatcherImpl: Deployed Spark application libra with \
                      application ID spark-1 and submission ID spark:libra-1-driver into Kubernetes\n";
        check_progress(&Kubernetes, output, "spark:libra-1-driver", true);
    }
}
