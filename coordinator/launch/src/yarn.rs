//! `yarn`: Hadoop's cluster manager. Servers need `spark-submit`, because it uploads Spark and gets Hadoop's tokens. The
//! drivers of batches run on the coordinator's machine.

use crate::spark_log::last_after;
use crate::spark_submit::Dialect;

pub(crate) const DIALECT: Dialect = Dialect {
    conf: &[
        ("spark.yarn.submit.waitAppCompletion", "true"),
        // YARN must not restart a lost server, because Libra itself launches a new one and repairs the sessions.
        ("spark.yarn.maxAppAttempts", "1"),
    ],
    variables: Some("spark.yarn.appMasterEnv."),
    id_mark: "Submitted application ",
    state_mark: "(state: ",
    is_id,
    waiting: ("ACCEPTED", "YARN to start the driver"),
    termination_mark: None,
    evidence,
    status: Some(r#"yarn application -status "$1""#),
    kill: r#"yarn application -kill "$1""#,
    gone_mark: None,
};

fn is_id(word: &str) -> bool {
    let numbers = word.strip_prefix("application_");
    let numbers = numbers.and_then(|it| it.split_once('_'));
    numbers.is_some_and(|(start, count)| [start, count].iter().all(|it| it.parse::<u64>().is_ok()))
}

/// Only an exit code from the driver's machine proves termination. YARN reports an application as killed or finished
/// before its container has ended, and invents negative codes, such as -100 for a lost machine.
fn evidence(output: &str) -> Option<String> {
    let (_, rest) = last_after(output, "AM Container for ")?.split_once("exitCode: ")?;
    let code: i32 = rest.split_whitespace().next()?.parse().ok()?;
    // With -103 and -104, the machine has killed a container that took too much memory.
    matches!(code, 0..|-104| -103).then(|| format!("its container has ended with exit code {code}"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_an_application_id_is_taken_from_the_output() {
        for (output, expected) in [
            ("INFO Submitted application application_17_0001\n", true),
            (
                r#"{"msg":"Submitted application application_17_0001","a":1}"#,
                true,
            ),
            ("Submitted application application_17_", false),
            ("Submitted application --help", false),
        ] {
            let expected = expected.then_some("application_17_0001");
            assert_eq!(super::DIALECT.submission_in(output), expected, "{output}");
        }
    }

    #[test]
    fn termination_is_not_confirmed_unless_yarn_saw_the_container_exit() {
        let of = |code| {
            super::evidence(&format!(
                "due to AM Container for appattempt_1 exited with  exitCode: {code}\nx"
            ))
        };
        assert!(of(137).is_some() && of(-104).is_some());
        assert_eq!(of(-100), None);
        assert_eq!(super::evidence("State : KILLED"), None);
    }
}
