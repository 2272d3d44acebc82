//! `spark://host:port`: Spark's own cluster manager, called Standalone.

use std::path::Path;

use libra_config::{DeployMode, Launch};

use super::{ClusterManager, Conf, Progress, set};

pub(super) struct Standalone;

impl ClusterManager for Standalone {
    fn configure(&self, conf: &mut Conf, launch: &Launch, _: &str, _: &[(&str, &str)]) {
        // With this setting, spark-submit reports the driver's state until the driver ends.
        set(conf, "spark.standalone.submit.waitAppCompletion", "true");
        launch.limit_cores(conf);
    }

    /// The worker that runs the driver downloads the jar. Workers do not trust Libra's CA, so an HTTPS URL is not used.
    fn jar<'a>(&self, mode: DeployMode, url: &'a str) -> Option<&'a str> {
        (mode == DeployMode::Cluster && url.starts_with("http://")).then_some(url)
    }

    fn progress(&self, output: &str) -> Progress {
        let waiting = ("State of driver", " is SUBMITTED");
        let waits_for = "a worker with enough free cores and memory for the driver";
        Progress::read(output, "submitted as ", waiting, waits_for)
    }

    fn has_driver_died(&self, output: &str) -> bool {
        output.contains("State of driver")
    }

    fn kill(&self, launch: &Launch, submission: &str, _: &Path) -> Vec<String> {
        let master = launch.master.as_deref().unwrap_or_default();
        let class = "org.apache.spark.deploy.Client";
        let command = ["bin/spark-class", class, "kill", master, submission];
        command.map(str::to_owned).into()
    }

    /// Looks for the master's message that the driver has already ended.
    fn is_gone(&self, _: bool, output: &str) -> bool {
        output.contains("finished or does not exist")
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{check_commands, check_progress, settings};
    use super::*;

    #[test]
    fn standalone_gets_its_own_commands() {
        check_commands(
            "spark://m:7077",
            "cluster",
            "http://node:8080/spark/libra-spark-pools.jar",
            "spark.executor.cores=1 spark.cores.max=2 spark.standalone.submit.waitAppCompletion=true",
            "bin/spark-class org.apache.spark.deploy.Client kill spark://m:7077 d-1",
        );
    }

    #[test]
    fn a_standalone_cluster_is_asked_for_the_cores_of_that_many_executors() {
        for (given, cores) in [
            (
                "spark.executor.instances=3 spark.executor.cores=2",
                Some("6"),
            ),
            ("spark.executor.instances=3 spark.cores.max=9", Some("9")),
            (
                "spark.executor.instances=3 spark.dynamicAllocation.enabled=true",
                None,
            ),
            ("", None),
        ] {
            let conf = settings("spark://m:1", given);
            let limit = conf.get("spark.cores.max").map(String::as_str);
            assert_eq!(limit, cores, "{given}");
        }
    }

    #[test]
    fn the_driver_is_found_in_the_words_of_standalone() {
        const ID: &str = "driver-2026-0000";
        let submitted = format!("INFO ClientEndpoint: Driver successfully submitted as {ID}\n");
        let waiting = format!("{submitted}INFO: State of {ID} is SUBMITTED\n");
        let running = format!("{waiting}State of {ID} is RUNNING\n");
        check_progress(&Standalone, "", "", false);
        check_progress(&Standalone, &submitted, ID, false);
        check_progress(&Standalone, &waiting, ID, true);
        check_progress(&Standalone, &running, ID, false);
        assert!(!Standalone.has_driver_died(&submitted));
        assert!(Standalone.has_driver_died(&running));
    }
}
