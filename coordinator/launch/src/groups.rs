//! Chooses the launcher of a server, because a server group can have its own master and Spark.
//!
//! **Invariant:** a master is asked only about its own drivers. Another master might confuse the driver's id, or report
//! a running driver as gone. So if a group has its own launch settings, its submission ids end with the group and the
//! master.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::task::JoinSet;

use crate::{DriverState, LaunchSpec, Launcher, SubmitError, runs_on_coordinator};

const SUFFIX_START: &str = " of group ";

pub(crate) struct ByGroup {
    /// The master and the launcher of `spark.launch`.
    common: (String, Arc<dyn Launcher>),
    /// Finds the drivers on this machine, whichever master they have.
    local: Arc<dyn Launcher>,
    /// Maps each group with its own launch settings to its master URL and its launcher.
    own: BTreeMap<String, (String, Arc<dyn Launcher>)>,
}

impl ByGroup {
    pub(crate) fn new(master: &str, common: Arc<dyn Launcher>, local: Arc<dyn Launcher>) -> Self {
        let (common, own) = ((master.to_owned(), common), BTreeMap::new());
        Self { common, local, own }
    }

    pub(crate) fn add(&mut self, group: &str, master: &str, launcher: Arc<dyn Launcher>) {
        self.own
            .insert(group.to_owned(), (master.to_owned(), launcher));
    }

    /// The launcher of a driver, and the id by which it knows the driver. `None` if this node's configuration does not
    /// have that master. The group may have lost its own settings since the launch, or not have them on this node yet.
    fn find<'a>(&self, submission: &'a str) -> Option<(&dyn Launcher, &'a str)> {
        let Some((id, suffix)) = submission.split_once(SUFFIX_START) else {
            return Some((&*self.common.1, submission));
        };
        let (group, master) = suffix.split_once(" on ")?;
        let launcher = match self.own.get(group).filter(|it| it.0 == master) {
            Some((_, launcher)) => launcher,
            None if runs_on_coordinator(id) => &self.local,
            None => &self.all().find(|it| it.0 == master)?.1,
        };
        Some((&**launcher, id))
    }

    fn all(&self) -> impl Iterator<Item = &(String, Arc<dyn Launcher>)> {
        std::iter::once(&self.common).chain(self.own.values())
    }
}

#[async_trait]
impl Launcher for ByGroup {
    async fn submit(&self, spec: &LaunchSpec) -> Result<String, SubmitError> {
        let group = spec.server_group.as_deref().unwrap_or_default();
        let Some((master, launcher)) = self.own.get(group) else {
            return self.common.1.submit(spec).await;
        };
        let id = launcher.submit(spec).await?;
        Ok(format!("{id}{SUFFIX_START}{group} on {master}"))
    }

    async fn state(&self, id: &str, submission: &str) -> Option<DriverState> {
        let (launcher, submission) = self.find(submission)?;
        launcher.state(id, submission).await
    }

    async fn termination_evidence(&self, id: &str, submission: &str) -> Option<String> {
        let (launcher, submission) = self.find(submission)?;
        launcher.termination_evidence(id, submission).await
    }

    async fn kill(&self, id: &str, submission: &str) -> bool {
        let Some((launcher, submission)) = self.find(submission) else {
            tracing::warn!(
                server = id,
                submission,
                "cannot kill a driver, because its group has another master now; check that it has ended"
            );
            return true;
        };
        launcher.kill(id, submission).await
    }

    async fn forget(&self, submission: &str) {
        if let Some((launcher, submission)) = self.find(submission) {
            launcher.forget(submission).await;
        }
    }

    async fn maintain(&self) {
        let mut tasks = JoinSet::new();
        for (_, launcher) in self.all() {
            let launcher = Arc::clone(launcher);
            tasks.spawn(async move { launcher.maintain().await });
        }
        tasks.join_all().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each driver the same id, and confirms each termination with its own name.
    struct Master(&'static str);

    #[async_trait]
    impl Launcher for Master {
        async fn submit(&self, _: &LaunchSpec) -> Result<String, SubmitError> {
            Ok("driver-1".to_owned())
        }

        async fn state(&self, _: &str, _: &str) -> Option<DriverState> {
            None
        }

        async fn termination_evidence(&self, _: &str, submission: &str) -> Option<String> {
            (submission == "driver-1").then(|| self.0.to_owned())
        }

        async fn kill(&self, _: &str, _: &str) -> bool {
            true
        }
    }

    #[tokio::test]
    async fn only_the_master_that_launched_a_driver_confirms_its_termination() {
        let [before, after] = ["a", "b"].map(|master| {
            let mut all = ByGroup::new(
                "common",
                Arc::new(Master("common")),
                Arc::new(Master("local")),
            );
            all.add("bi", master, Arc::new(Master(master)));
            all
        });
        let without_own = ByGroup::new("a", Arc::new(Master("a")), Arc::new(Master("local")));
        for (group, asked, expected) in [
            ("bi", &without_own, Some("a")),
            ("bi", &before, Some("a")),
            ("bi", &after, None),
            ("etl", &after, Some("common")),
        ] {
            let spec = LaunchSpec {
                id: String::new(),
                attempt: 1,
                server_group: Some(group.to_owned()),
                user: None,
                secret: String::new(),
                coordinators: Vec::new(),
                conf: BTreeMap::new(),
            };
            let submission = before.submit(&spec).await.unwrap();
            let evidence = asked.termination_evidence("", &submission).await;
            assert_eq!(evidence.as_deref(), expected, "{submission}");
        }
    }
}
