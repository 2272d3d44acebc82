//! The scenario `kill`: one coordinator is killed under load, at its fail points and at random.

use anyhow::Result;
use tokio::sync::watch;

use super::{Options, Scenario};
use crate::dice::Dice;
use crate::evidence::Kind;
use crate::harness::{Libra, SharedSpark};
use crate::kill::lives::Lives;
use crate::kill::plan::deaths;
use crate::kill::{Load, POINTS, Referee, Setup};
use crate::report::Report;
use crate::scene;

/// Kills a single coordinator under load, at each fail point and at random: 100 kills (short: 17).
#[derive(Debug, clap::Args)]
pub(super) struct Kill {
    /// Least number of kills at each fail point [default: 5, short: 2].
    #[arg(long)]
    per_point: Option<usize>,
    /// Number of clients that work at the same time.
    #[arg(long, default_value_t = 10)]
    clients: usize,
    /// Statements that run at once.
    #[arg(long, default_value_t = 6)]
    slots: usize,
    /// The run does not pass with fewer acknowledged statements per kill.
    #[arg(long, default_value_t = 5)]
    least_per_kill: usize,
    /// Uses the real Spark of LIBRA_TEST_SPARK and LIBRA_TEST_SPARK_UI instead of the stub.
    #[arg(long)]
    real: bool,
}

impl Scenario for Kill {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let kills = options.count(17, 100);
        let per_point = self.per_point.unwrap_or(options.pick(2, 5));
        let (referee, address) = if self.real {
            let spark = SharedSpark::find()?;
            (Referee::spark(&spark), spark.address)
        } else {
            let stub = scene::stub().await?;
            (Referee::stub(&stub), stub.connection_string().to_owned())
        };
        let dialect = referee.dialect();
        let libra = Libra::on(&address).set("libra.scheduler.slots", self.slots);
        let libra = libra.prepare()?;
        let setup = Setup {
            seed: options.seed,
            clients: self.clients,
            slots: self.slots,
            least: self.least_per_kill * kills,
            own_sessions: false,
        };
        let (up, is_up) = watch::channel(false);
        let mut load = Load::begin_when(std::slice::from_ref(&libra.api), referee, setup, &is_up);
        let mut lives = Lives {
            libra,
            up,
            kills: Vec::new(),
        };
        let planned = deaths(kills, per_point, &mut Dice::new(options.seed, 0));
        lives.live(planned, &mut load.referee).await?;
        lives.last().await?;
        for kill in &lives.kills {
            load.faults.push((kill.cause.to_string(), kill.at));
            if let Some(time) = kill.recovery {
                report.sample("from a kill until ready, s", time.as_secs_f64());
            }
        }
        load.judge(report).await;
        for (point, _) in POINTS {
            report.require(&format!("faults: {point}"), per_point);
        }
        for kind in Kind::ALL.iter().filter(|kind| kind.is_used_with(dialect)) {
            report.require(&format!("submits acknowledged: {kind:?}"), 1);
        }
        Ok(())
    }
}
