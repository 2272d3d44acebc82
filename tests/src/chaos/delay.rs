//! A process that delays every packet in a queue of the kernel's packet filter: latency and jitter
//! for kernels without `netem`.
//!
//! **Invariant:** packets are delayed, never changed or lost. The seed determines each delay.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use clap::Args;
use nfq::{Message, Queue, Verdict};

use crate::rng::Rng;

/// Maximum number of delayed packets. The kernel drops further packets.
const MAX_QUEUED_PACKETS: u32 = 65_535;
/// Bytes of each packet that the kernel copies to this process.
const COPIED_BYTES: u16 = 64;
/// Pause when no packet is due or received.
const IDLE_PAUSE: Duration = Duration::from_millis(1);

/// Options of the delaying process.
#[derive(Debug, Clone, Args)]
pub struct Delay {
    /// The number of the queue.
    #[arg(long)]
    queue: u16,
    /// How long a packet is held, ms.
    #[arg(long)]
    millis: u64,
    /// So much more or less, ms.
    #[arg(long, default_value_t = 0)]
    jitter: u64,
    /// Decides how much.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

impl Delay {
    /// Delays packets until the process is killed.
    ///
    /// # Errors
    /// If the queue cannot be opened, or the kernel refuses a verdict on a packet.
    pub async fn run(&self) -> io::Result<()> {
        let mut queue = Queue::open()?;
        queue.bind(self.queue)?;
        queue.set_queue_max_len(self.queue, MAX_QUEUED_PACKETS)?;
        queue.set_copy_range(self.queue, COPIED_BYTES)?;
        queue.set_nonblocking(true);
        let mut rng = Rng::new(self.seed, 0);
        // Ordered by due time, then by arrival.
        let mut held: BTreeMap<(Instant, u64), Message> = BTreeMap::new();
        let mut arrived = 0;
        loop {
            let mut idle = true;
            while let Some(packet) = received(&mut queue)? {
                arrived += 1;
                let due = Instant::now() + self.time(&mut rng);
                held.insert((due, arrived), packet);
                idle = false;
            }
            let now = Instant::now();
            while let Some(first) = held.first_entry().filter(|first| first.key().0 <= now) {
                let mut packet = first.remove();
                packet.set_verdict(Verdict::Accept);
                queue.verdict(packet)?;
                idle = false;
            }
            if idle {
                tokio::time::sleep(IDLE_PAUSE).await;
            }
        }
    }

    fn time(&self, rng: &mut Rng) -> Duration {
        let longest = self.millis + self.jitter;
        let less = rng.below(2 * self.jitter + 1);
        Duration::from_millis(longest.saturating_sub(less))
    }
}

fn received(queue: &mut Queue) -> io::Result<Option<Message>> {
    match queue.recv() {
        Ok(packet) => Ok(Some(packet)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_delays_stay_within_the_configured_jitter() {
        let delay = Delay {
            queue: 1,
            millis: 50,
            jitter: 40,
            seed: 1,
        };
        let mut rng = Rng::new(1, 0);
        let times: Vec<u128> = (0..1_000)
            .map(|_| delay.time(&mut rng).as_millis())
            .collect();
        assert_eq!(times.iter().min(), Some(&10));
        assert_eq!(times.iter().max(), Some(&90));
    }
}
