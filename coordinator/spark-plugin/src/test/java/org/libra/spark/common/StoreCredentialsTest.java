package org.libra.spark.common;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class StoreCredentialsTest {
  private final SparkConf conf = new SparkConf(false);

  private boolean isSecret(String name) {
    return Pattern.compile(StoreCredentials.secretNames(conf)).matcher(name).find();
  }

  @ParameterizedTest
  @CsvSource({
    "fs.azure.account.key, true",
    "fs.azure.sas.fixed.token.a.dfs.core.windows.net, true",
    "fs.azure.sas.c.a.blob.core.windows.net, true",
    "fs.azure.account.oauth2.client.secret, true",
    "fs.gs.auth.service.account.private.key, true",
    "fs.gs.auth.refresh.token, true",
    "fs.azure.account.keyprovider, false",
    "fs.azure.sas.token.provider.type.a.dfs.core.windows.net, false",
    "fs.gs.auth.service.account.json.keyfile, false"
  })
  void aKeyInASettingIsFoundAndSecret(String name, boolean isKey) {
    assertEquals(isKey, StoreCredentials.hasKey(conf.set("spark.hadoop." + name, "x"), Map.of()));
    assertTrue(!isKey || isSecret(name));
  }

  @Test
  void variablesHoldKeysOrNameFiles() {
    assertTrue(StoreCredentials.hasKey(conf, Map.of("AZURE_STORAGE_KEY", "x")));
    Map<String, String> variables =
        Map.of("AZURE_STORAGE_KEY", "", "GOOGLE_APPLICATION_CREDENTIALS", "/a");
    conf.set("spark.hadoop.fs.gs.auth.service.account.json.keyfile", "/b");
    assertFalse(StoreCredentials.hasKey(conf, variables));
    assertEquals(List.of("/a", "/b"), StoreCredentials.files(conf, variables));
  }

  @Test
  void thePatternOfTheOperatorIsExtended() {
    StoreCredentials.redact(conf.set("spark.redaction.regex", "pin$"));
    assertTrue(isSecret("my.pin") && isSecret("fs.azure.account.key"));
    assertFalse(isSecret("account.key"));
  }
}
