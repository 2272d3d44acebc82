//! Checks a batch again before its next attempt: its user may have lost a privilege since the request.

use libra_api::{Restart, SubmitBatchRequest};
use libra_proto::registry::{BatchRecord, RestartBatch, RestartPolicy, command};
use tokio::time::Instant;

use crate::caller::forbidden;
use crate::sessions::conf::check_batch_conf;
use crate::{BackgroundService, BatchService, Caller, ErrorCode, Role, ServiceError};

impl BatchService {
    pub(super) fn restart_policy(
        &self,
        caller: &Caller,
        request: &SubmitBatchRequest,
    ) -> Option<RestartPolicy> {
        let max_pause = self.core.config().batches.max_restart_pause;
        (request.restart == Restart::OnFailure).then(|| RestartPolicy {
            max_restarts: request.max_restarts,
            max_pause_ms: max_pause.as_millis().try_into().unwrap_or(u64::MAX),
            was_admin: caller.identity().is_some_and(|it| it.role == Role::Admin),
            external: caller.identity().and_then(|it| it.external.clone()),
        })
    }
}

impl BackgroundService {
    /// Queues a batch whose pause is over. If its user could not submit it now, the batch fails.
    ///
    /// # Errors
    /// When the leader or the LDAP directory does not answer, or the pool's queue is full. The pause then goes on.
    pub async fn restart_batch(&self, batch: &BatchRecord) -> Result<(), ServiceError> {
        let refusal = match self.check_restart(batch).await {
            Ok(()) => String::new(),
            Err(error) if error.code == ErrorCode::Forbidden => error.message,
            Err(error) => return Err(error),
        };
        let restart = command::Kind::RestartBatch(RestartBatch {
            batch: batch.batch,
            attempt: batch.attempts,
            refusal,
        });
        self.propose(&self.caller(Instant::now()), restart)
            .await
            .map(drop)
    }

    /// A disabled user or a revoked token needs no check, because the registry cancels their batches.
    async fn check_restart(&self, batch: &BatchRecord) -> Result<(), ServiceError> {
        let identity = self.auth.identity_for_restart(batch).await?;
        let caller = self.caller(Instant::now()).with_identity(identity);
        self.privileges.may_run_programs(&caller).await?;
        self.pools.check_pool(&caller, &batch.pool)?;
        let (config, program) = (self.config(), batch.program.clone().unwrap_or_default());
        let errors = check_batch_conf(
            &program.conf,
            &config.spark,
            &config.batch_launch().unwrap_or_default(),
        );
        ServiceError::check_fields(errors).map_err(|error| forbidden(error.message))
    }
}
