package org.libra.spark.common;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.http.HttpClient;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** Creates the HTTP clients that call coordinators. */
public final class HttpClients {
  private static final Duration CONNECT_WITHIN = Duration.ofSeconds(3);

  private HttpClients() {}

  /** Returns a client that trusts these CA certificates (PEM). Without any, Java's apply. */
  public static HttpClient create(String certificates)
      throws GeneralSecurityException, IOException {
    HttpClient.Builder builder = HttpClient.newBuilder().connectTimeout(CONNECT_WITHIN);
    if (certificates != null && !certificates.isEmpty()) {
      builder.sslContext(trusting(certificates));
    }
    return builder.build();
  }

  private static SSLContext trusting(String certificates)
      throws GeneralSecurityException, IOException {
    KeyStore trusted = KeyStore.getInstance(KeyStore.getDefaultType());
    trusted.load(null, null);
    byte[] text = certificates.getBytes(StandardCharsets.UTF_8);
    CertificateFactory factory = CertificateFactory.getInstance("X.509");
    for (Certificate one : factory.generateCertificates(new ByteArrayInputStream(text))) {
      trusted.setCertificateEntry(String.valueOf(trusted.size()), one);
    }
    TrustManagerFactory managers =
        TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    managers.init(trusted);
    SSLContext context = SSLContext.getInstance("TLS");
    context.init(null, managers.getTrustManagers(), null);
    return context;
  }
}
