package org.libra.spark.request;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.apache.spark.SparkConf;
import org.apache.spark.sql.connect.config.Connect;
import org.junit.jupiter.api.Test;
import org.libra.spark.compat.JdkInternals;

class ConnectTokenTest {
  @Test
  void theConnectTokenIsHiddenAfterItIsReadFromTheEnvironment() throws Exception {
    SparkConf conf = new SparkConf(false);
    JdkInternals.setEnvironmentVariable(ConnectToken.VARIABLE, "sesame");
    assertTrue(ConnectToken.isExposed(conf));
    ConnectToken.takeFromEnvironment(conf);
    assertEquals("sesame", conf.get(Connect.CONNECT_AUTHENTICATE_TOKEN()).get());
    assertFalse(conf.clone().get(Connect.CONNECT_AUTHENTICATE_TOKEN()).contains("sesame"));
    assertNull(System.getenv(ConnectToken.VARIABLE));
    assertNull(new ProcessBuilder().environment().get(ConnectToken.VARIABLE));
    assertFalse(ConnectToken.isExposed(conf));
  }

  @Test
  void aTokenInSparkConfIsReportedAsExposed() {
    assertTrue(ConnectToken.isExposed(new SparkConf(false).set(ConnectToken.KEY, "sesame")));
  }
}
