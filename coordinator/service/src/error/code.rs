//! Table of all errors that a request can have.

/// Name, HTTP status and texts for one [`ErrorCode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorKind {
    /// The code as the API writes it, such as `session-not-found`.
    pub name: &'static str,
    pub status: u16,
    /// One short sentence, the same for every error with this code.
    pub title: &'static str,
    /// What to do about the error. `libra admin` prints it, and `deploy/docs/errors.md` lists it.
    pub next_step: &'static str,
}

macro_rules! table {
    ($($(#[$doc:meta])* $code:ident: $name:literal, $status:literal, $title:literal, $next_step:literal;)+) => {
        /// Why a request has failed. Each API shows the code's [`ErrorKind::name`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum ErrorCode {
            $($(#[$doc])* $code,)+
        }

        impl ErrorCode {
            pub const ALL: &[Self] = &[$(Self::$code),+];

            pub const fn kind(self) -> ErrorKind {
                match self {
                    $(Self::$code => ErrorKind {
                        name: $name,
                        status: $status,
                        title: $title,
                        next_step: $next_step,
                    },)+
                }
            }
        }
    };
}

table! {
    InvalidRequest: "invalid-request", 400, "The request is not valid",
        "fix the problem that the message describes, and send the request again";
    Unauthenticated: "unauthenticated", 401, "Authentication is required",
        "pass a valid token with --token-file or LIBRA_TOKEN, or run `libra login`";
    Forbidden: "forbidden", 403, "Permission denied",
        "ask an administrator for the role, privilege or pool access that this request needs";
    SessionNotFound: "session-not-found", 404, "No such session",
        "`libra admin sessions list` shows the sessions";
    StatementNotFound: "statement-not-found", 404, "No such statement",
        "`libra admin statements list` shows the statements; old ones are deleted (libra.history)";
    BatchNotFound: "batch-not-found", 404, "No such batch",
        "`libra batches list` shows the batches; old ones are deleted (libra.history)";
    ProfileNotFound: "profile-not-found", 404, "No profile is available for the statement",
        "the message says why. Libra keeps a profile only if its statement ran for at least a second";
    LogNotFound: "log-not-found", 404, "No log is available for the statement",
        "the message says why. Libra keeps a log only if its statement failed, or ran for at least a second";
    PoolNotFound: "pool-not-found", 404, "No such pool",
        "`libra admin pools list` shows the pools";
    /// There is no server with this name, or it takes no new sessions.
    ServerNotFound: "server-not-found", 404, "No such Spark server",
        "`libra admin servers list` shows the servers, and which of them are drained";
    MetricNotFound: "metric-not-found", 404, "No such metric",
        "/actuator/metrics lists the metrics";
    NotFound: "not-found", 404, "No such path",
        "check the path, and that the request goes to the right port";
    MethodNotAllowed: "method-not-allowed", 405, "The path does not support this method",
        "use one of the methods in the response header `Allow`";
    NotAcceptable: "not-acceptable", 406, "The requested format is not available",
        "request another format; the message says why this one is not available";
    UserChanged: "user-changed", 409, "Another user has logged in with this browser",
        "reload the page";
    SessionTaken: "session-taken", 409, "The session id is taken",
        "choose another session id";
    SessionClosed: "session-closed", 409, "The session is closed",
        "open a new session; a closed session accepts no more statements";
    SessionFailed: "session-failed", 409, "The session has failed",
        "the session's field `error` has the cause; remove the cause, and open a new session";
    ModeShared: "mode-shared", 409, "The cluster runs in SHARED mode",
        "use the session `default`, which all users share. To create and close your own sessions, the cluster must \
         run in ISOLATED mode";
    NoBatches: "no-batches", 409, "No Spark cluster is configured for batches",
        "set libra.batches.master or spark.launch.master, and spark.launch.spark-home";
    PoolInUse: "pool-in-use", 409, "The pool has queued or running statements",
        "wait until its statements have ended, or cancel them: `libra admin statements cancel --pool NAME`";
    PoolProtected: "pool-protected", 409, "The pool cannot be deleted",
        "the pool `default` cannot be removed; change or pause it instead";
    /// The Spark server runs the maximum number of streaming queries. The status is not 429, because clients retry
    /// after a 429, and the queries may run forever.
    TooManyStreamingQueries: "too-many-streaming-queries", 409, "Too many streaming queries",
        "stop a streaming query, or raise libra.limits.streaming-queries";
    /// No such grant exists, and the revocation would not have the effect that its sender expects.
    NotRevoked: "not-revoked", 409, "The revocation would not remove the privilege",
        "revoke the grant that the message names; `libra admin privileges list --user NAME` shows all grants of a user";
    PolicyConflict: "policy-conflict", 409, "The change conflicts with a policy or with Ranger",
        "follow the message; SHOW POLICIES lists the policies. With Ranger, manage table privileges and policies there";
    StatementNotFinished: "statement-not-finished", 409, "The statement has not ended",
        "poll the statement until it has ended, then request its result again";
    StatementFailed: "statement-failed", 409, "The statement has no result",
        "the statement has failed or was cancelled: read its `error`, and check the field `written` before you repeat \
         a write";
    BodyTooLarge: "body-too-large", 413, "The body is too long",
        "send a smaller request, or raise libra.limits.body-bytes";
    CodeTooLarge: "code-too-large", 413, "The statement is too long",
        "shorten or split the statement, or raise libra.limits.code-bytes";
    UriTooLong: "uri-too-long", 414, "The URI is too long",
        "shorten the path and the query to 8 KiB; this limit is fixed";
    UnsupportedMediaType: "unsupported-media-type", 415, "The body must be JSON",
        "send uncompressed JSON, with the header `Content-Type: application/json`";
    IdempotencyMismatch: "idempotency-mismatch", 422, "The Idempotency-Key was used with another body",
        "use a new key for a new request; a retry must have the same body";
    TooManySessions: "too-many-sessions", 429, "Too many sessions",
        "close unused sessions, or raise the limit: libra.session.max-sessions or libra.limits.client-sessions";
    QueueFull: "queue-full", 429, "The pool's queue is full",
        "retry later, use another pool, or raise libra.scheduler.max-queued; `libra admin pools list` shows whether the pool is paused";
    QueuedBytes: "queued-bytes", 429, "Too much statement text is queued",
        "retry when queued statements have started, or raise libra.limits.queued-bytes";
    TooManyStatements: "too-many-statements", 429, "Too many queued and running statements",
        "wait for statements to end, cancel some, or raise libra.limits.statements-per-session or statements-per-user";
    TooManyFileBytes: "too-many-file-bytes", 429, "The uploaded files have reached their size limit",
        "raise libra.batches.upload-bytes; files that no batch uses are deleted after libra.history.days";
    TooManyRequests: "too-many-requests", 429, "Too many concurrent requests",
        "retry later or on another node, or raise the limit that the message names";
    TooManyStreams: "too-many-streams", 429, "Too many open streams",
        "close event streams and downloads, use another node, or raise libra.limits.open-streams";
    /// The user has used up their share of a limit. Other users are not affected.
    QuotaExceeded: "quota-exceeded", 429, "Your share of a limit is reached",
        "end some of your own requests, sessions or statements, or raise the per-user quota libra.limits.user-share";
    BudgetExceeded: "budget-exceeded", 429, "The pool's daily budget is used up",
        "wait until 00:00 UTC, or raise the budget: `libra admin pools set NAME --max-core-seconds-per-day N`";
    HeadersTooLarge: "headers-too-large", 431, "The headers are too long",
        "send smaller headers, or raise libra.limits.header-bytes";
    Internal: "internal", 500, "Internal error",
        "the log of that coordinator has details; please report them as a bug. Before you repeat a change, check whether it took effect";
    NotImplemented: "not-implemented", 501, "The call is not supported",
        "start Spark with Libra's plug-in: the metadata calls of Thrift clients need it";
    /// No leader is known, no majority answers, or the leader is too slow.
    NoLeader: "no-leader", 503, "No leader has answered",
        "an election may be in progress, or the leader may be overloaded: try again in a second. If this does not help, a majority of voters may be down: run `libra admin doctor`";
    Draining: "draining", 503, "The node is shutting down",
        "send the request to another node; `libra admin` selects it with --endpoint";
    DiskFull: "disk-full", 503, "The disk is full",
        "free some space on that node's disk, or send the request to another node";
    FileUnavailable: "file-unavailable", 503, "The file or log is unavailable",
        "retry later; `libra admin doctor` shows down nodes and full disks. If the file is lost, upload it again";
    ResultUnavailable: "result-unavailable", 503, "The result is temporarily unavailable",
        "request the result again, without repeating the statement; `libra admin nodes list` shows whether a node is down";
    ResultLost: "result-lost", 409, "The stored result is lost",
        "no node has a replica. If the statement only reads, run it again; do not repeat a write. Raise \
         libra.results.replicas to survive more node failures";
    /// The statement is only in the history, which stores no rows.
    ResultExpired: "result-expired", 410, "The result is no longer kept",
        "if the statement only reads, run it again; do not repeat a write that has succeeded. The message names the \
         setting that limits retention";
    /// The client's session is not open yet. A Spark Connect client should try again.
    SessionStarting: "session-starting", 503, "The session is starting",
        "retry in a moment; if the session does not open, check its Spark server with `libra admin servers list`";
    ResultNotKept: "result-not-kept", 409, "The result was streamed to its client and not stored",
        "run the query again without maxRows, and read it with follow=true";
    NoIdentityProvider: "no-identity-provider", 503, "The identity provider is unavailable",
        "the log of that node has the cause; tokens that Libra has issued keep working";
    NoServer: "no-server", 503, "No Spark server accepts new sessions",
        "`libra admin servers list` shows the servers, and which of them are drained";
    SparkStopped: "spark-stopped", 409, "Spark has stopped",
        "restart that Spark Connect server: its process is running, but its SparkContext has stopped";
    /// The Spark server answers, but Libra cannot open sessions there.
    SparkUnusable: "spark-unusable", 409, "Libra cannot use the Spark server",
        "`libra admin doctor` names the problem and how to fix it";
    DeadlineExceeded: "deadline-exceeded", 504, "The request timed out",
        "retry, or allow more time (--timeout, libra.limits.request-seconds). A change over REST may still take effect: repeat it with the same Idempotency-Key";

    // Errors of the operators' API only:

    MalformedBackup: "malformed-backup", 400, "The backup cannot be restored",
        "make a new backup; this file cannot be restored";
    TokenNotFound: "token-not-found", 404, "No such token",
        "`libra admin tokens list` shows the tokens";
    UserNotFound: "user-not-found", 404, "No such user",
        "`libra admin users list` shows the users";
    GroupNotFound: "group-not-found", 404, "No such group",
        "`libra admin groups list` shows the groups";
    UserDisabled: "user-disabled", 403, "The user is disabled",
        "an administrator can run `libra admin users enable NAME`";
    ExternalGroup: "external-group", 409, "The group membership is managed outside Libra",
        "remove the user from the group in the identity provider, LDAP or the certificate; `libra admin users disable NAME` locks a user out at once";
    OwnAccount: "own-account", 409, "Administrators cannot lock themselves out",
        "ask another administrator to make the change";
    NodeNotFound: "node-not-found", 404, "No such node",
        "`libra admin nodes list` shows the nodes";
    MembershipRefused: "membership-refused", 409, "The membership change is not possible",
        "`libra admin nodes list` shows ids and addresses in use; a new node needs an empty data directory and an id that was never used";
    LastVoter: "last-voter", 409, "The node is the last voter",
        "first add another voter: `libra admin nodes add`, then `libra admin nodes promote`";
    NoOtherNode: "no-other-node", 409, "No other node is up",
        "start another node first, or undrain one; `libra admin nodes list` shows their state";
    NodeNotUp: "node-not-up", 409, "The node is not up",
        "start the node, or choose one that is up; `libra admin nodes list` shows their state";
    ServerUnreachable: "server-unreachable", 409, "The node cannot reach Spark",
        "choose a node that can reach the session's Spark server; `libra admin doctor` shows which nodes cannot";
    ServerInUse: "server-in-use", 409, "The server has live sessions",
        "close its sessions first (`libra admin sessions list --spark SERVER`), or add --force";
    LastServer: "last-server", 409, "The server is the last one",
        "add another server first: `libra admin servers add`";
    ServerGroupNotFound: "server-group-not-found", 404, "No such server group",
        "`libra admin server-groups list` shows the groups";
    ServerGroupInUse: "server-group-in-use", 409, "The server group is in use",
        "move its pools to another group (`libra admin pools set NAME --server-group default`), and let its statements \
         end";
    /// Only for an exclusive group. In other groups, statements wait.
    ServerGroupFull: "server-group-full", 429, "The server group is at its maximum size",
        "close a session, or raise the limit: `libra admin server-groups set NAME --max N`";
    OtherServerGroup: "other-server-group", 400, "The pool belongs to another server group",
        "open a new session for this pool: a session cannot move to another server group";
    LastAdmin: "last-admin", 409, "The token is the last administrator credential",
        "create another token first: `libra admin tokens create --user NAME --role admin`";
    NotEmpty: "not-empty", 409, "The cluster is in use",
        "restore into a new cluster: stop the nodes, give them empty data directories, start them again, and restore before anything is submitted";
    OtherCluster: "other-cluster", 409, "The backup is from another cluster",
        "add --other-cluster to restore it into this cluster anyway";
    FeatureLevel: "feature-level", 409, "The feature level is too low",
        "upgrade all nodes of this cluster; `libra admin nodes list` shows their versions";
    NoSnapshot: "no-snapshot", 409, "No snapshot was written",
        "free some space on that node's disk, and run the command again";
    /// The session has moved since the caller read its epoch.
    StaleEpoch: "stale-epoch", 409, "The session has moved",
        "check the session's node and epoch with `libra admin sessions show`, and try again";
    RestoreSuperseded: "restore-superseded", 409, "Another restore has started",
        "wait until the other restore has ended";
    EventsExpired: "events-expired", 409, "The events are deleted",
        "start with --from oldest, the first event that is still kept";
    EventsAhead: "events-ahead", 409, "The event position does not exist",
        "the position may be from another cluster: use --from oldest";
    /// Events were deleted before the reader received them.
    ReaderTooSlow: "reader-too-slow", 429, "The reader is too slow",
        "run the command again with --from and the last position that it printed";
    NodeUnreachable: "node-unreachable", 503, "The node is unreachable",
        "`libra admin doctor` shows which nodes can be reached, from here and from each other";
    /// The node's copy of the registry has stopped.
    Stopped: "stopped", 503, "The node has stopped",
        "send the request to another node; `libra admin` selects it with --endpoint";
    OutcomeUnknown: "outcome-unknown", 504, "The outcome is unknown",
        "the change may still take effect: check the state first, or repeat the request with the same Idempotency-Key. Commands of `libra admin` other than `tokens create` are safe to repeat";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn error_codes_have_unique_names_and_documented_http_statuses() {
        let contract = [
            400, 401, 403, 404, 405, 406, 409, 410, 413, 414, 415, 422, 429, 431, 500, 501, 503,
            504,
        ];
        let names: BTreeSet<_> = ErrorCode::ALL.iter().map(|c| c.kind().name).collect();
        assert_eq!(names.len(), ErrorCode::ALL.len());
        for code in ErrorCode::ALL.iter().copied() {
            assert!(contract.contains(&code.kind().status), "{code:?}");
        }
    }
}
