# All settings of Libra with their defaults. Keys can be nested or dotted, and can use kebab, camel or
# snake case. Environment variables override this file (LIBRA_SESSION_MAX_SESSIONS, LIBRA_SPARK_REMOTE,
# …: lists and maps as JSON or separated by commas), and `--set key=value` overrides both. Relative
# paths start at the directory of this file. The name of a duration ends with its unit; sizes are in
# bytes, or in KiB, MiB, GiB, TiB. Libra does not start with unknown keys or wrong values.
#
# A value can name environment variables, as in Spring: ${NAME}, or ${NAME:default}.
#
# The settings that `libra admin settings list` shows apply to the whole cluster. A new cluster takes
# them from this file. Later, `libra admin settings set` changes them on all nodes without a restart.
# A cluster of one keeps using this file for every setting that no command has changed.
#
# This file is generated from the code. docs/configuration.md also has the allowed values.
libra:
  node:
    # This node's id: a number from 1, unique in the cluster.
    id: 1
    # Directory for the Raft log, the registry and the results.
    data-dir: ./data
    # Runs a watchdog process, which reports a crash of this node to the others at once and restarts the node.
    watchdog: true
    # Address of the REST API; port 0 selects a free port.
    http: 127.0.0.1:8080
    # Advertised REST address; default: `http`, or for 0.0.0.0 this node's host in `peers`.
    # advertise-http:
    # Address of the gRPC API for administration and other nodes; port 0 selects a free port.
    grpc: 127.0.0.1:9090
    # Advertised gRPC address; default: `grpc`, or for 0.0.0.0 this node's entry in `peers`.
    # advertise-grpc:
    # Separate address of the admin API (`libra admin`); default: `grpc`.
    # admin:
    # Address for Spark Connect clients: PySpark, JDBC, ADBC, dbt; port 0 selects a free port.
    connect: 127.0.0.1:15003
    # Address for Arrow Flight SQL clients: BI tools, ADBC, polars; port 0 selects a free port.
    flight: 127.0.0.1:32010
    # Advertised Flight SQL address; default: `flight`, or for 0.0.0.0 this node's host in `peers`.
    # advertise-flight:
    # Address for clients of Apache Livy: Airflow, dbt; port 0 selects a free port.
    livy: 127.0.0.1:8998
    # Address for clients of HiveServer2: beeline, Hive JDBC, PyHive; port 0 selects a free port.
    thrift: 127.0.0.1:10000
  cluster:
    # Name of the cluster; a node refuses a data directory of another cluster.
    name: libra
    # gRPC addresses of all nodes, this one included: {1: "host:9090", 2: …}; empty = a cluster of one.
    peers: {}
    # How often the leader sends heartbeats.
    heartbeat-ms: 100
    # Lease duration: if a node cannot renew its lease for this long, its sessions fail over to other nodes.
    lease-ms: 1200
    # Minimum and maximum election timeout: the time without heartbeats after which a node starts an election.
    election-ms: [300, 600]
  session:
    # SHARED: one Spark session for all; ISOLATED: one for each session id.
    mode: SHARED
    # Maximum number of open sessions in the whole cluster; SHARED mode has limits.client-sessions instead.
    max-sessions: 10
    # Idle time after which a session is closed; 0 = never; the shared session is never closed.
    timeout-minutes: 30
  scheduler:
    # Maximum number of statements that run at once on one Spark server.
    slots: 10
    # Additional slots of each Spark server, on which small queries pass the queue; 0 = none.
    express-slots: 4
    # Maximum number of queued statements in one pool; more are refused with 429.
    max-queued: 10000
    # Default pool of each user, such as {alice: reports}; `libra admin pools set` takes precedence.
    default-pools: {}
  results:
    # Maximum number of rows in a stored result; 0 = no limit. Beyond it, the rules of max-bytes apply.
    max-rows: 0
    # Maximum size of a stored result; a larger one goes once to a client that follows it, or its statement
    # fails.
    max-bytes: 1GiB
    # Results up to this size are kept in the memory of all nodes (128MiB in total); 0B = only in files.
    inline-bytes: 1KiB
    # How long ended statements and their results are kept.
    retention-minutes: 1440
    # Minimum time for which the Idempotency-Key of a write is kept after the write has ended.
    idempotency-minutes: 1440
    # Maximum number of ended statements to keep; fewer if their texts exceed 512MiB in total.
    retention-statements: 100000
    # Replication factor of results: the number of nodes that store each result, at most all nodes.
    replicas: 2
    # Enables the result cache: equal queries share a result until their tables change.
    cache: true
  tables:
    # Declares who writes the tables; plugin lets Spark cache file lists, and cluster also enables the
    # coordinator cache; see docs/catalog.md.
    writers: any
  history:
    # Retention of the query history in days; the history has ended statements without their results.
    days: 30
    # Maximum number of statements in the query history; each takes about 1KiB of disk.
    statements: 1000000
  batches:
    # Spark master for batches; default: spark.launch.master; the other settings of spark.launch still apply.
    # master:
    # Maximum number of batches that run at once in the whole cluster; each has a driver of its own.
    max-running: 4
    # Maximum backoff before a batch restarts; the backoff begins at one second and doubles.
    max-restart-pause-seconds: 300
    # Maximum size of the log of one attempt of a batch; further output is dropped.
    log-bytes: 64MiB
    # Total size of all files that users have uploaded for batches; more are refused with 429.
    upload-bytes: 10GiB
  limits:
    # Largest request body, each JSON escape counted as one byte; a larger one is refused with 413.
    body-bytes: 8MiB
    # Longest statement text, at most 8MiB; a longer one is refused with 413.
    code-bytes: 4MiB
    # Total size of all queued statement texts; more are refused with 429.
    queued-bytes: 256MiB
    # Total size of a request's headers; more are refused with 431.
    header-bytes: 32KiB
    # Maximum number of concurrent requests, long polls included; more are refused with 429.
    concurrent-requests: 2000
    # Maximum number of open event streams, downloads and client operations; more are refused with 429.
    open-streams: 2000
    # Maximum number of client connections, at most half of the process's limit of open files.
    connections: 8000
    # Memory for requests and for the plans that wait for a slot; more are refused with 429.
    request-bytes: 512MiB
    # Memory for results that clients are reading; further readers wait, and then get 429.
    response-bytes: 512MiB
    # Per-user quota, as a fraction of each limit; requests without a user are exempt; 1 = no quota.
    user-share: 0.5
    # Maximum number of Spark Connect clients on shared servers, in the whole cluster.
    client-sessions: 1000
    # Maximum number of streaming queries that run at once on each Spark server; they take no slots.
    streaming-queries: 20
    # Maximum number of queued and running statements of one session; more are refused with 429.
    statements-per-session: 20000
    # Maximum number of queued and running statements of one user; more are refused with 429.
    statements-per-user: 20000
    # Request timeout, long polls included; a slower request fails with 504.
    request-seconds: 58
    # A client that reads nothing of its response for this long is disconnected.
    stalled-reader-seconds: 300
  http:
    # Origins that browsers may call from, such as `["https://app.example"]`; empty = CORS is off.
    cors-origins: []
    # More host names of this node, for OAuth at /mcp and for loopback nodes without authentication.
    hosts: []
  # Access of AI agents through the MCP endpoint /mcp: read, write or off.
  mcp: read
  security:
    # Authentication methods: token, jwt, ldap, kerberos, certificate, or none; default: token, on loopback
    # none.
    # authentication:
    # Access lists of pools, such as `{reports: {groups: [g]}}`; `libra admin pools set` takes precedence.
    pools: {}
    # Proxy users, with the users that each may impersonate: `{hue: {users: [u], groups: [g], hosts: [h]}}`.
    proxy-users: {}
    # Allows /actuator/prometheus and /actuator/metrics without authentication.
    open-metrics: false
    # Grace period in which an expired credential can still read and cancel the statements that it submitted.
    expired-grace-minutes: 720
    jwt:
      # Issuer of JSON Web Tokens: their claim `iss`.
      # issuer:
      # Audience of JSON Web Tokens: their claim `aud`.
      # audience:
      # URL or file of the issuer's public keys (JWKS); default: the URL that the issuer names.
      # keys:
      # The claim with the user's name.
      user-claim: sub
      # With `user-claim: email`, accepts addresses that lack `email_verified` and `xms_edov`; only if users
      # cannot set theirs.
      trust-email: false
      # The claim with a list of the user's groups, or one group; dots select a nested claim:
      # realm_access.roles.
      groups-claim: groups
      # The OAuth scopes that clients of /mcp request from the issuer; Entra ID needs one.
      scopes: []
    ldap:
      # URL of the LDAP server: ldaps://host or ldaps://host:port.
      # url:
      # CAs of the directory's certificate (PEM file); default: those of the system.
      # ca:
      # Allows ldap:// to another machine: passwords can then be read on the network.
      allow-unencrypted: false
      # DN of the account that searches for users and groups; unset = anonymous bind.
      # bind-dn:
      # Password of `bind-dn`; prefer the variable LIBRA_SECURITY_LDAP_BIND_PASSWORD.
      # bind-password:
      # Base DN of users, such as ou=people,dc=example.
      # user-base:
      # Search filter for a user's entry; {user} is the user name in lower case.
      user-filter: (uid={user})
      # Base DN of groups; a group's name is the `cn` in its DN; unset = no groups.
      # group-base:
      # Search filter for a user's groups; {dn} is the user's DN.
      group-filter: (|(member={dn})(uniqueMember={dn})(memberUid={user}))
      # Search scope below `group-base`: one, or subtree, in which groups with equal names are one group.
      group-scope: one
    kerberos:
      # Keytab with the service principals, such as HTTP/HOST; a changed file needs no restart.
      # keytab:
      # The realms whose users may log in: with `[EXAMPLE.COM]`, alice@EXAMPLE.COM is alice.
      realms: []
      # Maps other principals, which are otherwise refused, to users: {hue/h1@EXAMPLE.COM: hue}.
      names: {}
      # SASL quality of protection for binary Thrift: auth, auth-int, auth-conf; Python clients need `[auth]`.
      protection: [auth]
    login:
      # OpenID Connect client id at `jwt.issuer`, for single sign-on in a browser; unset = no single sign-on.
      # client-id:
      # Client secret; prefer the variable LIBRA_SECURITY_LOGIN_CLIENT_SECRET; unset = a public client.
      # client-secret:
      # Scopes to request in addition to `openid`, so that the issuer sends the user and groups claims.
      scopes: [profile, email]
      # Lifetime of a browser login; changes of the user's groups take effect at the next login.
      lifetime-minutes: 720
    roles:
      admin:
        # Users with the role admin, which has all privileges.
        users: []
        # Groups whose members have the role admin.
        groups: []
      viewer:
        # Users with the role viewer, which sees all statements but no results, and cannot run statements.
        users: []
        # Groups whose members have the role viewer.
        groups: []
  # Privileges on tables: on enforces them, report only records missing ones; default: on if users log in,
  # else off.
  # authorization:
  # Initial admin token, accepted until the first admin token is created in the cluster.
  # bootstrap-token:
  ranger:
    # URL of Ranger Admin, such as `https://ranger:6182`, to authorize tables by its policies; unset = no
    # Ranger.
    # url:
    # Name of the Hive service in Ranger; needed with `url`.
    # service:
    # The account that downloads the policies; unset = no login.
    # user:
    # Password of `user`; prefer the variable LIBRA_RANGER_PASSWORD.
    # password:
    # Interval at which Libra polls Ranger for changed policies.
    poll-seconds: 30
  # Whom each Iceberg REST catalog sees, service or user: {lake: {identity: user}}; see
  # docs/catalog-tokens.md.
  catalogs: {}
  issuer:
    # URL at which catalogs reach the REST port, and the claim `iss` of their tokens; unset = no issuer.
    # url:
    # PEM file with the private P-256 keys for tokens; the first one signs; a changed file needs no restart.
    # signing-keys:
    # File with the random keys for Spark's tickets, one per line; the first one signs; a changed file needs
    # no restart.
    # ticket-keys:
    # Lifetime of a token for a catalog.
    token-seconds: 300
  tls:
    # Certificate of this node (PEM file); unset = no TLS.
    # certificate:
    # Private key of `certificate` (PEM file).
    # key:
    # CAs of users' certificates (PEM file), for `certificate` in libra.security.authentication.
    # client-ca:
    # CAs that certify only the nodes of this cluster (PEM file); needed with `peers`.
    # node-ca:
    # Certificate for `grpc` and traffic between nodes, signed by `node-ca` (PEM file); default:
    # `certificate`.
    # node-certificate:
    # Private key of `node-certificate` (PEM file).
    # node-key:
    # Interval at which the TLS files are reloaded, so that rotation needs no restart.
    reload-seconds: 10
    # Also accepts connections without TLS, to migrate a running cluster to TLS.
    optional: false
  audit:
    # Audit log file, with one JSON line per statement, change and refusal; unset = no audit log.
    # file:
    # SQL text in the audit log: redacted (without literals), full (only secrets are hidden) or none.
    sql: redacted
  lineage:
    # Receiver of OpenLineage events, such as `http://marquez:5000`; unset = no lineage.
    # url:
    # Namespace of the jobs in OpenLineage events.
    namespace: libra
    # Bearer token for the receiver; prefer the variable LIBRA_LINEAGE_API_KEY.
    # api-key:
  log:
    # Log format: text, or json with one object per line.
    format: text
    # Log level (error, warn, info, debug or trace), and overrides as module=level, separated by commas.
    level: info,ractor=warn,openraft=error,sled=warn
  telemetry:
    # Trace collector (OTLP over gRPC), such as `http://127.0.0.1:4317`; unset = no traces.
    # otlp-endpoint:
    # Share of traces that are kept, 0 to 1; a request's traceparent header overrides it.
    sampling-ratio: 1
spark:
  # Spark Connect servers of a new cluster; change them later with `libra admin servers`.
  remote: ["sc://127.0.0.1:15002"]
  # Refuses Spark servers without Libra's plug-in, whose reads can be stale and whose writes can lose rows.
  require-plugin: true
  # Fencing program that powers off the host of an unresponsive Spark server; exit code 0 confirms that it is
  # off.
  # fence-command:
  config:
    # Scheduling mode between pools: FAIR or FIFO.
    spark.scheduler.mode: FAIR
    # File with pools in Spark's format, such as fairscheduler.xml; a missing file is an error.
    # spark.scheduler.allocation.file:
    # Other Spark settings: defaults for all Spark sessions, and for the server that `cargo dev` starts.
  catalog:
    # Hive metastore of all servers and batches that Libra starts, such as thrift://host:9083.
    # metastore:
    # Warehouse directory or URL, such as s3://bucket/tables; unset = the default of each Spark server.
    # warehouse:
  launch:
    # Spark master on which Libra launches servers and batches: `local[*]`, spark://…, yarn, k8s://….
    # master:
    # Deploy mode of drivers: `cluster`, or `client` on this machine; a local master always uses `client`.
    deploy-mode: cluster
    # Installation of Spark 4 on this machine that has bin/spark-submit.
    spark-home: /opt/spark
    # Path or URL of libra-spark.jar for drivers; default: the jar of the release, or one that Libra builds.
    # jar:
    # Spark settings of all launched servers and batches, such as {spark.executor.memory: 2g}.
    config: {}
    # Maximum resources that one session may request, such as {spark.executor.instances: 8}.
    limits: {}
    # Patterns of Spark keys that sessions may not set; all but the three defaults also apply to batches.
    denied-keys: ["spark.*.extra*", "spark.yarn.*", "spark.kubernetes.*"]
    # How long an idle launched server keeps running while no coordinator is reachable.
    orphan-timeout-minutes: 5
    hadoop:
      # Identity in Hadoop: one `service` account, or the `user` of each server and batch (impersonation).
      run-as: service
      # Kerberos principal that obtains delegation tokens for users, such as libra/_HOST@EXAMPLE.COM.
      # principal:
      # Keytab of `principal`.
      # keytab:
      # File systems that need delegation tokens in addition to the default one, such as [hdfs://archive].
      file-systems: []
      # Interval at which a driver gets new delegation tokens, at most a third of their maximum lifetime.
      renew-minutes: 60
  # Server groups by name, such as {default: {sharing: per-user}, bi: {max: 4}}; see docs/server-groups.md.
  server-groups: {}
