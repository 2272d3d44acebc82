//! The state that calls, streams and the control port share.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::engine::{Attached, Effect, Engine, Millis, RpcError, Settings, Step, StreamId};
use super::faults::Faults;
use super::net::{Mode, Net};
use super::speakers::Speakers;

#[derive(Debug)]
struct Core {
    engine: Engine,
    wakers: HashMap<StreamId, Arc<Notify>>,
}

/// The shared state. The lock is held for one call of the engine,
/// never across an `await`.
#[derive(Debug)]
pub(super) struct Shared {
    core: Mutex<Core>,
    started: Instant,
    runtime: Handle,
    pub(super) faults: Faults,
    pub(super) net: Net,
    pub(super) speakers: Speakers,
    /// The newest ticket of each method, and of each call to the plug-in.
    tickets: Mutex<HashMap<String, String>>,
}

impl Shared {
    pub(super) fn new(net: Net, settings: Settings, seed: u64) -> Self {
        Self {
            core: Mutex::new(Core {
                engine: Engine::new(settings, seed),
                wakers: HashMap::new(),
            }),
            started: Instant::now(),
            runtime: Handle::current(),
            faults: Faults::default(),
            net,
            speakers: Speakers::default(),
            tickets: Mutex::default(),
        }
    }

    pub(super) fn tickets(&self) -> MutexGuard<'_, HashMap<String, String>> {
        self.tickets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn now(&self) -> Millis {
        Millis::try_from(self.started.elapsed().as_millis()).unwrap_or(Millis::MAX)
    }

    /// Calls the engine and performs the resulting effects.
    pub(super) fn with<T>(&self, step: impl FnOnce(&mut Engine, Millis) -> T) -> T {
        self.step(|core, now| step(&mut core.engine, now))
    }

    fn step<T>(&self, step: impl FnOnce(&mut Core, Millis) -> T) -> T {
        let mut guard = self.core.lock().unwrap_or_else(PoisonError::into_inner);
        // Read the clock under the lock, so that time never goes backwards for the engine.
        let answer = step(&mut guard, self.now());
        let effects = guard.engine.take_effects();
        let mut died = false;
        for effect in effects {
            match effect {
                Effect::Wake(id) => {
                    if let Some(waker) = guard.wakers.get(&id) {
                        waker.notify_one();
                    }
                }
                Effect::DriverDied => died = true,
            }
        }
        let down = Duration::from_millis(guard.engine.settings().restart_ms);
        drop(guard);
        if died {
            self.go_down(down);
        }
        answer
    }

    /// Simulates a restart of the process: resets all connections and refuses new ones for a while.
    fn go_down(&self, down: Duration) {
        self.net.set_mode(Mode::Refuse);
        self.net.reset_connections();
        let net = self.net.clone();
        self.runtime.spawn(async move {
            tokio::time::sleep(down).await;
            net.set_mode(Mode::Open);
        });
    }

    /// Attaches a stream. The returned signal wakes its reader.
    pub(super) fn attach(
        &self,
        call: impl FnOnce(&mut Engine, Millis) -> Result<Attached, RpcError>,
    ) -> Result<(Attached, Arc<Notify>), RpcError> {
        let woken = Arc::new(Notify::new());
        self.step(|core, now| {
            let attached = call(&mut core.engine, now)?;
            core.wakers.insert(attached.stream, woken.clone());
            Ok((attached, woken))
        })
    }

    pub(super) fn poll(&self, stream: StreamId) -> Step {
        self.with(|engine, now| engine.poll(now, stream))
    }

    pub(super) fn leave(&self, stream: StreamId) {
        self.step(|core, now| {
            core.engine.disconnect_client(now, stream);
            core.wakers.remove(&stream);
        });
    }

    pub(super) fn restart(&self) {
        self.with(|engine, now| engine.restart(now));
    }
}
