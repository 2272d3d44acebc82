//! Error messages and exit codes of `libra admin`.

use anyhow::{Result, ensure};
use libra_tests::harness::{free_port, libra_on_terminal, until};
use libra_tests::scene::TIME_LIMIT;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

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

/// Starts a TCP relay to `target`, and returns its address. When a request contains `marker`, the relay passes it on and
/// closes the client's connection.
async fn relay_that_drops_the_answer(target: &str, marker: &'static str) -> Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (address, target) = (listener.local_addr()?.to_string(), target.to_owned());
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, target.clone(), marker));
        }
    });
    Ok(address)
}

async fn relay(mut client: TcpStream, target: String, marker: &str) -> Result<()> {
    let mut server = TcpStream::connect(target).await?;
    let (mut sent, mut answered) = (Vec::new(), Vec::new());
    loop {
        let passed = sent.len();
        tokio::select! {
            read = client.read_buf(&mut sent) => {
                ensure!(read? > 0);
                server.write_all(&sent[passed..]).await?;
            }
            read = server.read_buf(&mut answered) => {
                ensure!(read? > 0);
                client.write_all(&std::mem::take(&mut answered)).await?;
            }
        }
        if String::from_utf8_lossy(&sent).contains(marker) && ends_request(&sent) {
            break;
        }
    }
    drop(client);
    // The node would abandon the call if its own connection ended too.
    server.read_to_end(&mut answered).await?;
    Ok(())
}

/// Whether the last DATA frame that a client of HTTP/2 has sent is complete and ends its request (RFC 9113, section 4.1).
fn ends_request(sent: &[u8]) -> bool {
    const PREFACE_BYTES: usize = 24;
    const DATA: u8 = 0;
    const END_STREAM: u8 = 1;
    let (mut frames, mut has_ended) = (&sent[PREFACE_BYTES..], false);
    while let [high, middle, low, kind, flags, _, _, _, _, rest @ ..] = frames {
        let length = u32::from_be_bytes([0, *high, *middle, *low]) as usize;
        let Some(next) = rest.get(length..) else {
            return false;
        };
        if *kind == DATA {
            has_ended = flags & END_STREAM != 0;
        }
        frames = next;
    }
    has_ended
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_whose_answer_is_lost_exits_with_4_and_is_not_sent_again() -> Result<()> {
    let (_stub, node) = one_node(&[]).await?;
    let admin = Admin::of(&node);
    let relay = relay_that_drops_the_answer(&admin.endpoint, "unlucky").await?;
    let relay_first = Admin::at(&format!("{relay},{}", admin.endpoint));
    for (change, list) in [
        ("groups add unlucky ann", "groups list"),
        ("tokens create --user unlucky", "tokens list"),
    ] {
        let ended = relay_first.run(change).await?.expect(4)?;
        assert_contains(&ended.err, &["the change may have taken effect"]);
        until(change, TIME_LIMIT, || async {
            Ok(admin.text(list).await?.contains("unlucky"))
        })
        .await?;
        assert_eq!(admin.text(list).await?.matches("unlucky").count(), 1);
    }

    // This relay accepts connections, but its node is down. So nothing was sent, and the next node gets the change.
    let idle = relay_that_drops_the_answer(&format!("127.0.0.1:{}", free_port()?), "").await?;
    Admin::at(&idle).run("pools set etl").await?.expect(3)?;
    Admin::at(&format!("{idle},{}", admin.endpoint))
        .script("$ pools set etl\npool etl was created")
        .await
}
