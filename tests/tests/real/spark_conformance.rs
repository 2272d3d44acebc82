//! Runs the conformance suite against real Spark. This proves that the stub behaves like Spark.

use libra_tests::harness::SparkServer;
use libra_tests::stub::conformance::{Needs, SHORT_CONFS, Target, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_spark_behaves_as_the_stub_does() {
    // Not the shared server: the stub imitates a Spark without Libra's plug-in.
    let target = Target::own(SparkServer::builder().cores(16).start().await.unwrap());
    run(&target, &[Needs::Nothing]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_spark_times_out_and_restarts_as_the_stub_does() {
    let mut builder = SparkServer::builder();
    for (key, value) in SHORT_CONFS {
        builder = builder.conf(key, value);
    }
    let spark = builder.start().await.unwrap();
    // A cold server ends a stream before its first response.
    spark.warm_up().await.unwrap();
    run(&Target::own(spark), &[Needs::ShortTimeouts, Needs::Restart])
        .await
        .unwrap();
}
