package org.libra.spark;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.DataInputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.URI;
import java.security.PrivilegedExceptionAction;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.hive.conf.HiveConf;
import org.apache.hadoop.hive.metastore.HiveMetaStoreClient;
import org.apache.hadoop.hive.thrift.DelegationTokenIdentifier;
import org.apache.hadoop.io.Text;
import org.apache.hadoop.security.Credentials;
import org.apache.hadoop.security.SecurityUtil;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.hadoop.security.token.Token;
import org.apache.hadoop.security.token.TokenIdentifier;
import org.apache.hadoop.security.token.delegation.AbstractDelegationTokenIdentifier;
import org.apache.hadoop.yarn.api.records.ApplicationId;
import org.apache.hadoop.yarn.api.records.ApplicationReport;
import org.apache.hadoop.yarn.client.ClientRMProxy;
import org.apache.hadoop.yarn.client.api.YarnClient;
import org.apache.hadoop.yarn.conf.YarnConfiguration;
import org.apache.hadoop.yarn.util.ConverterUtils;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.util.Utils;
import org.libra.spark.launch.TokenFailure;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.MayBeAbsent;

/**
 * Gets delegation tokens of HDFS, the metastore and YARN for Libra's users. With {@code run-as:
 * user}, each coordinator runs this program, and no other process needs the keytab.
 *
 * <p>Arguments: the principal, its keytab, whether drivers run on YARN, and the URLs of further
 * file systems. Each line of the standard input is a {@link Request}. The answer is a line with
 * {@link Tokens} or a {@link TokenFailure}. The program ends with its input.
 *
 * <p>Tokens have no renewer. Otherwise YARN would cancel them at the end of an application,
 * although a batch goes on, or another server has the same tokens.
 */
public final class TokenIssuer {
  /**
   * Hadoop would take a name with {@code @} or {@code /} for a principal, and map it to another
   * user.
   */
  private static final Pattern USER_NAME = Pattern.compile("[^@/]+");

  /** The name under which Spark keeps the metastore's token. */
  private static final Text METASTORE_ALIAS = new Text("hive.server2.delegation.token");

  /** Hadoop's clients would retry for up to 15 minutes. The coordinator retries itself. */
  private static final Map<String, String> FAIL_FAST =
      Map.of(
          "ipc.client.connect.max.retries", "0",
          "ipc.client.connect.max.retries.on.timeouts", "0",
          "ipc.client.connect.max.retries.on.sasl", "0",
          "dfs.client.failover.max.attempts", "4",
          "yarn.resourcemanager.connect.max-wait.ms", "5000",
          "yarn.resourcemanager.connect.retry-interval.ms", "1000",
          "hive.metastore.connect.retries", "1",
          "hive.metastore.client.connect.retry.delay", "0");

  /**
   * Whose tokens are wanted.
   *
   * @param kind {@code libra}, {@code user} or {@code ofApplication}
   */
  private record Request(String kind, @MayBeAbsent String name) {}

  /**
   * The answer after a success.
   *
   * @param file Hadoop's token file, in Base64
   * @param lifetimeSeconds the shortest maximum lifetime of these tokens
   */
  private record Tokens(String file, long lifetimeSeconds) {}

  private final Configuration conf;
  private final String principal;
  private final String keytab;
  private final boolean hasYarn;
  private final List<URI> fileSystems = new ArrayList<>();

  /** Libra's own Kerberos login; null at first. If a later login fails, the previous one stays. */
  private UserGroupInformation libra;

  private TokenIssuer(String[] args) throws IOException {
    SparkConf spark = new SparkConf();
    Utils.loadDefaultSparkProperties(spark, null);
    conf = new YarnConfiguration(SparkHadoopUtil.get().newConfiguration(spark));
    FAIL_FAST.forEach(conf::set);
    principal = SecurityUtil.getServerPrincipal(args[0], "");
    keytab = args[1];
    hasYarn = Boolean.parseBoolean(args[2]);
    fileSystems.add(FileSystem.getDefaultUri(conf));
    List.of(args).subList(3, args.length).forEach(url -> fileSystems.add(URI.create(url)));
  }

  public static void main(String[] args) throws IOException {
    TokenIssuer issuer = new TokenIssuer(args);
    BufferedReader requests = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = requests.readLine(); line != null; line = requests.readLine()) {
      Object answer;
      try {
        answer = issuer.answer(Json.read(line, Request.class));
      } catch (Exception error) {
        answer = TokenFailure.of(error, issuer.principal, issuer.keytab);
      }
      System.out.println(Json.write(answer));
    }
    System.exit(0);
  }

  private Tokens answer(Request request) throws Exception {
    if (libra == null || request.kind().equals("libra")) {
      logIn();
    }
    libra.checkTGTAndReloginFromKeytab();
    return tokensOf(
        switch (request.kind()) {
          case "libra" -> libra;
          case "user" -> proxy(request.name());
          case "ofApplication" -> proxy(ownerOf(request.name().split(" ", 2)));
          default -> throw new IOException("unknown request " + request.kind());
        });
  }

  private void logIn() throws IOException {
    UserGroupInformation.setConfiguration(conf);
    if (!UserGroupInformation.isSecurityEnabled()) {
      throw new IOException(TokenFailure.NO_KERBEROS);
    }
    UserGroupInformation.loginUserFromKeytab(principal, keytab);
    libra = UserGroupInformation.getLoginUser();
  }

  private UserGroupInformation proxy(String user) throws IOException {
    if (!USER_NAME.matcher(user).matches()) {
      throw new IOException("`" + user + "` " + TokenFailure.NO_USER_NAME);
    }
    return UserGroupInformation.createProxyUser(user, libra);
  }

  private String ownerOf(String[] idAndTag) throws Exception {
    try (YarnClient yarn = yarnClient()) {
      ApplicationReport report = yarn.getApplicationReport(ApplicationId.fromString(idAndTag[0]));
      if (!report.getApplicationTags().contains(idAndTag[1])) {
        throw new IOException(idAndTag[0] + " is not the server " + idAndTag[1]);
      }
      return report.getUser();
    }
  }

  private Tokens tokensOf(UserGroupInformation user) throws Exception {
    Credentials tokens = new Credentials();
    user.doAs((PrivilegedExceptionAction<Void>) () -> addHadoopTokens(tokens));
    addMetastoreToken(user.getShortUserName(), tokens);
    long lifetimeMs = Long.MAX_VALUE;
    for (Token<?> token : tokens.getAllTokens()) {
      if (identifierOf(token) instanceof AbstractDelegationTokenIdentifier it) {
        lifetimeMs = Math.min(lifetimeMs, it.getMaxDate() - it.getIssueDate());
      }
    }
    String file = Base64.getEncoder().encodeToString(SparkHadoopUtil.get().serialize(tokens));
    return new Tokens(file, TimeUnit.MILLISECONDS.toSeconds(lifetimeMs));
  }

  private Void addHadoopTokens(Credentials tokens) throws Exception {
    for (URI url : fileSystems) {
      try (FileSystem files = FileSystem.newInstance(url, conf)) {
        files.addDelegationTokens("", tokens);
      }
    }
    if (hasYarn) {
      // With this token, spark-submit needs no ticket, and YARN sees the user.
      Text service = ClientRMProxy.getRMDelegationTokenService(conf);
      try (YarnClient yarn = yarnClient()) {
        tokens.addToken(
            service,
            ConverterUtils.convertFromYarn(yarn.getRMDelegationToken(new Text()), service));
      }
    }
    return null;
  }

  /** The metastore is called as Libra itself, and is told the owner of the token. */
  private void addMetastoreToken(String user, Credentials tokens) throws Exception {
    if (conf.getTrimmed("hive.metastore.uris", "").isEmpty()
        || !conf.getBoolean("hive.metastore.sasl.enabled", false)) {
      return;
    }
    HiveMetaStoreClient metastore = new HiveMetaStoreClient(new HiveConf(conf, TokenIssuer.class));
    try {
      Token<?> token = new Token<>();
      token.decodeFromUrlString(metastore.getDelegationToken(user, libra.getShortUserName()));
      tokens.addToken(METASTORE_ALIAS, token);
    } finally {
      metastore.close();
    }
  }

  private YarnClient yarnClient() {
    YarnClient yarn = YarnClient.createYarnClient();
    yarn.init(conf);
    yarn.start();
    return yarn;
  }

  private static TokenIdentifier identifierOf(Token<?> token) throws IOException {
    if (!token.getKind().equals(DelegationTokenIdentifier.HIVE_DELEGATION_KIND)) {
      return token.decodeIdentifier();
    }
    // Hive does not register the class of its tokens.
    TokenIdentifier identifier = new DelegationTokenIdentifier();
    identifier.readFields(new DataInputStream(new ByteArrayInputStream(token.getIdentifier())));
    return identifier;
  }
}
