//! The conformance suite against the stub.

use libra_tests::stub::conformance::{Needs, Target, run, short_settings};
use libra_tests::stub::engine::{Profile, Settings};
use libra_tests::stub::server::StubSpark;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stub_behaves_as_spark_does() {
    let stub = StubSpark::start(Settings::default()).await.unwrap();
    let target = Target::stub(stub);
    run(&target, &[Needs::Nothing, Needs::Restart])
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stub_times_out_as_spark_does() {
    let stub = StubSpark::start(short_settings()).await.unwrap();
    let target = Target::stub(stub);
    run(&target, &[Needs::ShortTimeouts]).await.unwrap();
}

/// The suite must be able to fail: it must reject servers that behave differently.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_suite_rejects_servers_that_forget_or_run_twice() {
    let servers = [
        (Profile::Spark40, "a poisoned id never runs: "),
        (
            Profile::Sail,
            "an operation outlives the channel that sent it: ",
        ),
    ];
    let checks = servers.map(|(profile, broken)| async move {
        let settings = Settings {
            profile,
            ..Settings::default()
        };
        let target = Target::stub(StubSpark::start(settings).await.unwrap());
        let found = run(&target, &[Needs::Nothing]).await.unwrap_err();
        assert!(found.to_string().contains(broken), "{profile:?}: {found}");
    });
    futures::future::join_all(checks).await;
}
