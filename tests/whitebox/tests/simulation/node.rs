//! A whole coordinator as a host of the simulation, without HTTP, and with its log in memory.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::Dial;
use libra_config::{Config, LoadOptions, Port};
use libra_coordinator::{Environment, SimulatedDisk, run_in};
use tokio::sync::mpsc;

use super::net;
use super::spark;
use super::world::{Inside, NODES, Setup, Work, World, host};

const GRPC: u16 = 9090;
/// Duration of a sync of the node's log.
const SYNC_DURATION: Duration = Duration::from_micros(800);

pub(crate) async fn run(world: World, id: u64, setup: Setup) -> turmoil::Result {
    let config = config(&world, id, setup)?;
    let work = world.open_work_channel(id);
    let environment = Environment {
        ports: [(Port::Grpc, net::listen(GRPC).await?)].into(),
        addresses: [
            (Port::Http, format!("{}:8080", host(id))),
            (Port::Grpc, address(id)),
        ]
        .into(),
        to_nodes: Arc::new(net::channel),
        to_spark: Dial::with(net::channel),
        port_probe: net::probe_port,
        launcher: Some(world.cluster().clone()),
        lock: None,
        disk: Some(SimulatedDisk {
            log: world.log(id)?,
            sync_duration: SYNC_DURATION,
        }),
    };
    let started = |raft, service| {
        tokio::spawn(serve(work, Inside { raft, service }));
    };
    let ended = Box::pin(run_in(config, environment, started, std::future::pending())).await;
    if let Err(error) = &ended {
        world.tell(format!("node {id} has ended: {error:?}"));
    }
    Ok(ended?)
}

/// Runs the closures that the script sends to this node.
async fn serve(mut work: mpsc::UnboundedReceiver<Work>, inside: Inside) {
    while let Some(work) = work.recv().await {
        tokio::spawn(work(inside.clone()));
    }
}

pub(crate) fn address(id: u64) -> String {
    format!("{}:{GRPC}", host(id))
}

fn config(world: &World, id: u64, setup: Setup) -> Result<Config, Box<dyn std::error::Error>> {
    let mut set = vec![
        format!("libra.node.id={id}"),
        format!("libra.node.data-dir={}", world.data_dir(id).display()),
        format!("libra.node.advertise-grpc={}", address(id)),
        format!("spark.remote=sc://{}:{}", spark::HOST, spark::PORT),
        "libra.session.mode=ISOLATED".to_owned(),
        "libra.session.max-sessions=30".to_owned(),
    ];
    let peers = NODES.map(|peer| format!("libra.cluster.peers.{peer}={}", address(peer)));
    set.extend(peers);
    set.extend(setup.settings.iter().map(ToString::to_string));
    set.extend(world.drawn_settings().clone());
    let options = LoadOptions {
        set,
        directory: world.data_dir(id),
        defaults: Vec::new(),
        ..LoadOptions::default()
    };
    Ok(Config::load(options)?.config)
}
