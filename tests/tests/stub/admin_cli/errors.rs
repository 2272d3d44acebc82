//! Error messages and exit codes of `libra admin`.

use anyhow::Result;
use libra_tests::harness::{Libra, free_port, libra_on_terminal};
use libra_tests::scene::stub;

use super::run_admin_at;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_say_what_was_wrong_and_what_to_do_next() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string()).start().await?;
    let grpc = format!("127.0.0.1:{}", node.grpc());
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
            "no terminal to ask on",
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
        let ended = run_admin_at(endpoint, line).await?.expect(code)?;
        assert!(ended.err.contains(what), "{line}: {}", ended.err);
        assert!(ended.err.contains(next), "{line}: {}", ended.err);
        assert_eq!(ended.out, "", "{line}");
    }

    // With several endpoints, the command skips a dead node.
    run_admin_at(&format!("{nobody},{grpc}"), "status")
        .await?
        .expect(0)?;
    run_admin_at(&nobody, &format!("status --endpoint {grpc}"))
        .await?
        .expect(0)?;

    let made = run_admin_at(&grpc, "tokens create --user ann").await?;
    let made = made.expect(0)?.out;
    assert!(made.contains("this one protects nothing"), "{made}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_cannot_be_taken_back_asks_on_a_terminal() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string()).start().await?;
    let grpc = format!("127.0.0.1:{}", node.grpc());
    let set = run_admin_at(&grpc, "pools set doomed").await?.expect(0)?;
    assert!(set.out.contains("pool doomed was created"), "{}", set.out);

    let remove = ["admin", "--endpoint", &grpc, "pools", "remove", "doomed"];
    let no = libra_on_terminal(&remove, "n\n").await?.expect(1)?;
    assert!(no.out.contains("Remove pool doomed? [y/N]"), "{}", no.out);
    assert!(no.out.contains("nothing was changed"), "{}", no.out);
    let there = run_admin_at(&grpc, "pools list").await?.expect(0)?;
    assert!(there.out.contains("doomed"), "{}", there.out);

    let yes = libra_on_terminal(&remove, "yes\n").await?.expect(0)?;
    assert!(yes.out.contains("pool doomed was removed"), "{}", yes.out);
    let gone = run_admin_at(&grpc, "pools list").await?.expect(0)?;
    assert!(!gone.out.contains("doomed"), "{}", gone.out);
    Ok(())
}
