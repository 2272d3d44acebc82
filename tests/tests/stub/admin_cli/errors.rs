//! Error messages and exit codes of `libra admin`.

use anyhow::Result;
use libra_tests::harness::{free_port, libra_on_terminal};

use crate::support::{Admin, assert_contains, one_node};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_report_the_cause_and_the_next_step() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let admin = Admin::of(&node);
    let grpc = admin.endpoint.clone();
    let rest = node.api.base().trim_start_matches("http://").to_owned();
    let nobody = format!("127.0.0.1:{}", free_port()?);

    // Endpoint, command, exit code, cause in the message, advice in the message.
    let rows = [
        (
            &nobody,
            "status",
            3,
            "no coordinator can be reached",
            "check that `libra serve` is running",
        ),
        (
            &rest,
            "status",
            3,
            "is a REST address",
            "the node's gRPC address",
        ),
        (
            &grpc,
            "sessions show nowhere",
            1,
            "nowhere",
            "libra admin sessions list",
        ),
        (
            &grpc,
            "statements show job-999",
            1,
            "job-999",
            "libra admin statements list",
        ),
        (
            &grpc,
            "pools remove nowhere --yes",
            1,
            "nowhere",
            "libra admin pools list",
        ),
        (
            &grpc,
            "pools remove default --yes",
            1,
            "default",
            "cannot be removed",
        ),
        (&grpc, "pools set x --weight 0", 2, "weight", ""),
        (
            &grpc,
            "nodes remove 1 --yes",
            1,
            "last voter",
            "libra admin nodes add",
        ),
        (
            &grpc,
            "nodes drain 1 --yes",
            1,
            "cannot drain node 1",
            "start another node first",
        ),
        (
            &grpc,
            "sessions close default --yes",
            1,
            "default",
            "SHARED",
        ),
        (
            &grpc,
            "nodes remove 1",
            2,
            "cannot remove node 1 without confirmation",
            "add --yes",
        ),
        (
            &grpc,
            "sessions close default",
            2,
            "no terminal for a prompt",
            "add --yes",
        ),
        (
            &grpc,
            "statements cancel",
            2,
            "no statements are selected",
            "--dry-run",
        ),
        (&grpc, "events --from 99999999", 1, "", "--from oldest"),
        (
            &grpc,
            "status --endpoint nonsense:port",
            2,
            "invalid value",
            "such as 127.0.0.1:8080",
        ),
        (
            &grpc,
            "restore /dev/null --yes",
            1,
            "/dev/null is damaged",
            "make a new backup",
        ),
    ];
    for (endpoint, line, code, what, next) in rows {
        let ended = Admin::at(endpoint).run(line).await?.expect(code)?;
        assert!(ended.err.contains(what), "{line}: {}", ended.err);
        assert!(ended.err.contains(next), "{line}: {}", ended.err);
        assert_eq!(ended.out, "", "{line}");
    }

    // With several endpoints, the command skips a dead node.
    Admin::at(&format!("{nobody},{grpc}"))
        .script("$ status")
        .await?;
    Admin::at(&nobody)
        .script(&format!("$ status --endpoint {grpc}"))
        .await?;
    admin
        .script(
            "$ tokens create --user ann
               this token protects nothing
             $ pools set doomed
               pool doomed was created",
        )
        .await?;

    // On a terminal, a command that cannot be undone asks first.
    let remove = ["admin", "--endpoint", &grpc, "pools", "remove", "doomed"];
    for (answer, code, said) in [
        ("n\n", 1, "nothing was changed"),
        ("yes\n", 0, "pool doomed was removed"),
    ] {
        let ended = libra_on_terminal(&remove, answer).await?.expect(code)?;
        assert_contains(&ended.out, &["Remove pool doomed? [y/N]", said]);
        assert_eq!(
            admin.text("pools list").await?.contains("doomed"),
            code == 1
        );
    }
    Ok(())
}
