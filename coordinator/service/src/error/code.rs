//! Table of all errors that a request can have.

/// Name, HTTP status and texts for one [`ErrorCode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorKind {
    /// The code as the API writes it, such as `session-not-found`.
    pub name: &'static str,
    pub status: u16,
    /// One short sentence, the same for every error with this code.
    pub title: &'static str,
    /// Advice for operators; `None` if the message says enough.
    pub next_step: Option<&'static str>,
}

macro_rules! table {
    (@next_step) => { None };
    (@next_step $text:literal) => { Some($text) };
    ($($(#[$doc:meta])* $code:ident: $name:literal, $status:literal, $title:literal $(, $next_step:literal)?;)+) => {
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
                        next_step: table!(@next_step $($next_step)?),
                    },)+
                }
            }
        }
    };
}

table! {
    /// A field, parameter or header has an invalid value.
    InvalidRequest: "invalid-request", 400, "The request is not valid";
    /// The credential is missing or not valid.
    Unauthenticated: "unauthenticated", 401, "A valid credential is needed",
        "pass a token with --token-file or LIBRA_TOKEN, or run: libra login";
    Forbidden: "forbidden", 403, "The caller may not do this";
    SessionNotFound: "session-not-found", 404, "No such session",
        "`libra admin sessions list` shows the sessions";
    StatementNotFound: "statement-not-found", 404, "No such statement",
        "`libra admin statements list` shows the statements; old ones are deleted (libra.history)";
    BatchNotFound: "batch-not-found", 404, "No such batch",
        "`libra batches list` shows the batches; old ones are deleted (libra.history)";
    /// Neither Libra nor Spark has the plan of the statement.
    ProfileNotFound: "profile-not-found", 404, "The statement's plan is not known";
    PoolNotFound: "pool-not-found", 404, "No such pool",
        "`libra admin pools list` shows the pools";
    /// There is no server with this name, or it takes no new sessions.
    ServerNotFound: "server-not-found", 404, "No such Spark server",
        "`libra admin servers list` shows the servers, and which of them are drained";
    MetricNotFound: "metric-not-found", 404, "No such metric";
    NotFound: "not-found", 404, "No such path";
    MethodNotAllowed: "method-not-allowed", 405, "The path does not support this method";
    /// Libra cannot produce any format that the client accepts.
    NotAcceptable: "not-acceptable", 406, "No acceptable format";
    /// Another user has logged in with this browser since the page was opened.
    UserChanged: "user-changed", 409, "Somebody else has logged in";
    SessionTaken: "session-taken", 409, "The session id is taken";
    SessionClosed: "session-closed", 409, "The session is closed",
        "the session has already ended";
    /// The session could not be opened.
    SessionFailed: "session-failed", 409, "The session has failed",
        "the session has already ended";
    /// In SHARED mode the only session is `default`.
    ModeShared: "mode-shared", 409, "The cluster runs in SHARED mode",
        "in SHARED mode everybody uses one session, which cannot be closed";
    /// No Spark cluster for batches is configured.
    NoBatches: "no-batches", 409, "There is no place for batches",
        "set libra.batches.master or spark.launch.master, and spark.launch.spark-home";
    PoolInUse: "pool-in-use", 409, "The pool holds statements",
        "wait until its statements have ended, or cancel them: libra admin statements cancel --pool";
    PoolProtected: "pool-protected", 409, "The pool cannot be deleted",
        "the pool `default` cannot be removed; it can be changed and paused";
    /// The Spark server runs the maximum number of streaming queries. The status is not 429, because clients retry
    /// after a 429, and the queries may run forever.
    TooManyStreamingQueries: "too-many-streaming-queries", 409, "Too many streaming queries",
        "stop one, or raise the setting limits.streaming-queries";
    /// No such grant exists, and the revocation would not have the effect that its sender expects.
    NotRevoked: "not-revoked", 409, "The right cannot be revoked this way",
        "`libra admin rights list --user NAME` shows all grants of a user";
    PolicyConflict: "policy-conflict", 409, "The change does not fit the policies, or Ranger decides";
    StatementNotFinished: "statement-not-finished", 409, "The statement has not ended";
    StatementFailed: "statement-failed", 409, "The statement has no result";
    BodyTooLarge: "body-too-large", 413, "The body is too long";
    /// The statement's text is longer than allowed.
    CodeTooLarge: "code-too-large", 413, "The statement is too long";
    UriTooLong: "uri-too-long", 414, "The URI is too long";
    /// The header Content-Type does not say that the body is JSON.
    UnsupportedMediaType: "unsupported-media-type", 415, "The body must be JSON";
    /// The Idempotency-Key was used before with another body.
    IdempotencyMismatch: "idempotency-mismatch", 422, "The Idempotency-Key was used with another body";
    TooManySessions: "too-many-sessions", 429, "Too many sessions";
    QueueFull: "queue-full", 429, "The pool's queue is full";
    /// The texts of all queued statements have reached their maximum size.
    QueuedBytes: "queued-bytes", 429, "Too much statement text is queued";
    /// The session or the user has the maximum number of queued and running statements.
    TooManyStatements: "too-many-statements", 429, "Too many statements have not ended";
    /// The files that users have uploaded for batches have reached their maximum size.
    TooManyFileBytes: "too-many-file-bytes", 429, "Too many uploaded files",
        "raise batches.upload-bytes; files that no batch uses are deleted after history.days";
    /// The node handles the maximum number of concurrent requests.
    TooManyRequests: "too-many-requests", 429, "Too many requests at once";
    TooManyStreams: "too-many-streams", 429, "Too many open streams";
    /// The user has used up their share of a limit. Other users are not affected.
    ShareReached: "share-reached", 429, "Your share of a limit is reached",
        "end some of your own requests, sessions or statements, or raise limits.user-share";
    HeadersTooLarge: "headers-too-large", 431, "The headers are too long";
    Internal: "internal", 500, "Internal error";
    NotImplemented: "not-implemented", 501, "Not in this version";
    /// No leader is known, or no majority answers.
    NoLeader: "no-leader", 503, "No leader",
        "an election may be in progress: try again in a second. If this does not help, a majority of voters may be down: see libra admin doctor";
    Draining: "draining", 503, "The node is shutting down",
        "that node is shutting down or draining: use another one with --endpoint";
    DiskFull: "disk-full", 503, "The disk is full",
        "free some space on that node's disk, or use another node with --endpoint";
    /// The registry knows the file or the log, but no stored copy can be read now.
    FileUnavailable: "file-unavailable", 503, "The file cannot be read now";
    /// The registry knows the result, but no stored copy can be read now.
    ResultUnavailable: "result-unavailable", 503, "The result cannot be read now";
    /// The registry knows the result, but no node has a copy any more.
    ResultLost: "result-lost", 409, "The stored result is lost";
    /// The statement is only in the history, which stores no rows.
    ResultExpired: "result-expired", 410, "The result is no longer kept";
    /// The client's session is not open yet. A Spark Connect client should try again.
    SessionStarting: "session-starting", 503, "The session is starting";
    /// Libra has no copy of the result, because a client has read the result directly from Spark.
    ResultNotKept: "result-not-kept", 409, "The client has read the result itself";
    NoIdentityProvider: "no-identity-provider", 503, "The identity provider does not answer",
        "the log of that node says why; a token can be used meanwhile";
    NoServer: "no-server", 503, "No Spark server takes new sessions",
        "`libra admin servers list` shows the servers, and which of them are drained";
    /// The Spark server accepts connections, but runs nothing.
    SparkStopped: "spark-stopped", 409, "Spark has stopped",
        "restart that Spark Connect server: its process is there, but its SparkContext is not";
    /// The Spark server answers, but Libra cannot open sessions there.
    SparkUnusable: "spark-unusable", 409, "Libra cannot use the Spark server",
        "`libra admin doctor` names the problem and the cure";
    /// The request did not finish before its deadline.
    DeadlineExceeded: "deadline-exceeded", 504, "The request took too long";

    // Errors of the operators' API only:

    /// The file is not a backup, or is incomplete.
    MalformedBackup: "malformed-backup", 400, "The backup cannot be restored",
        "make a new backup; this file cannot be restored";
    TokenNotFound: "token-not-found", 404, "No such token",
        "`libra admin tokens list` shows the tokens";
    UserNotFound: "user-not-found", 404, "No such user",
        "`libra admin users list` shows the users";
    GroupNotFound: "group-not-found", 404, "No such group",
        "`libra admin groups list` shows the groups";
    UserDisabled: "user-disabled", 403, "The user is disabled",
        "an administrator can change that: libra admin users enable NAME";
    ExternalGroup: "external-group", 409, "Libra does not keep this membership",
        "`libra admin users disable NAME` locks a user out at once";
    OwnAccount: "own-account", 409, "Administrators cannot lock themselves out",
        "another administrator must do it";
    /// No node with this id is registered.
    NodeNotFound: "node-not-found", 404, "No such node",
        "`libra admin nodes list` shows the nodes";
    /// This change of the cluster's members is not possible.
    MembershipRefused: "membership-refused", 409, "The cluster cannot change so",
        "`libra admin nodes list` shows ids and addresses in use; a new node needs an empty data directory and an id that was never used";
    /// Without this node the cluster would have no voter.
    LastVoter: "last-voter", 409, "The node is the last voter",
        "add another node and give it a vote first: libra admin nodes add, promote";
    /// No other node can take over the sessions or the leadership of this one.
    NoOtherNode: "no-other-node", 409, "No other node is up",
        "start another node first, or undrain one: libra admin nodes list shows their state";
    NodeNotUp: "node-not-up", 409, "The node is not up",
        "choose a node that is up (libra admin nodes list). To bring back one that is down, start it";
    /// The node cannot reach the session's Spark server.
    ServerUnreachable: "server-unreachable", 409, "The node does not reach Spark",
        "choose a node that can reach the session's Spark server: libra admin doctor shows which cannot";
    ServerInUse: "server-in-use", 409, "Sessions live on the server",
        "close its sessions first (libra admin sessions list --spark), or add --force";
    /// The cluster needs at least one server.
    LastServer: "last-server", 409, "The server is the last one",
        "add another server first: libra admin servers add";
    ServerGroupNotFound: "server-group-not-found", 404, "No such server group",
        "libra admin server-groups list shows the groups";
    ServerGroupInUse: "server-group-in-use", 409, "The server group is in use",
        "give its pools another group (libra admin pools set NAME --server-group default), and let its statements end";
    /// Only for an exclusive group. In other groups, statements wait.
    ServerGroupFull: "server-group-full", 429, "The server group has all its servers",
        "close a session, or raise the limit: libra admin server-groups set NAME --max N";
    OtherServerGroup: "other-server-group", 400, "The pool belongs to another server group",
        "open another session for this pool: a session stays in the server group of its first pool";
    /// Without this token nobody could administer the cluster.
    LastAdmin: "last-admin", 409, "It is the last way in for administrators",
        "create another token first: libra admin tokens create --user NAME --role admin";
    /// A backup can only be restored into a new cluster.
    NotFresh: "not-fresh", 409, "The cluster is in use",
        "restore into a new cluster: stop the nodes, give them empty data directories, start them again, and restore before anything is submitted";
    /// The backup has the name of another cluster.
    OtherCluster: "other-cluster", 409, "The backup is of another cluster",
        "add --other-cluster to restore it into this cluster anyway";
    /// The cluster's feature level is too low for the request.
    FeatureLevel: "feature-level", 409, "The feature level is too low",
        "update all nodes of this cluster; `libra admin nodes list` shows their versions";
    /// The node cannot write a snapshot now.
    NoSnapshot: "no-snapshot", 409, "No snapshot was written";
    /// The session has moved since the caller read its epoch.
    StaleEpoch: "stale-epoch", 409, "The session has moved",
        "the session has moved in the meantime: check where it is, and try again";
    RestoreSuperseded: "restore-superseded", 409, "Another restore has started",
        "wait until the other restore has ended";
    /// The events after the requested position were deleted.
    EventsExpired: "events-expired", 409, "The events are deleted",
        "start with --from oldest: earlier events are deleted";
    /// The requested position is beyond the newest event.
    EventsAhead: "events-ahead", 409, "No such position",
        "this position does not exist yet; it may be from another cluster: use --from oldest";
    /// Events were deleted before the reader received them.
    ReaderTooSlow: "reader-too-slow", 429, "The reader is too slow",
        "run the command again with --from and the last position that it printed";
    /// The node that should handle the call does not answer.
    NodeUnreachable: "node-unreachable", 503, "The node does not answer",
        "`libra admin doctor` shows which nodes can be reached, from here and from each other";
    /// The node's copy of the registry has stopped.
    Stopped: "stopped", 503, "The node has stopped",
        "that node is shutting down or draining: use another one with --endpoint";
    /// The change may have taken effect, or may still do so.
    OutcomeUnknown: "outcome-unknown", 504, "It may have been done";
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_are_unique_and_statuses_are_those_of_the_contract() {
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
