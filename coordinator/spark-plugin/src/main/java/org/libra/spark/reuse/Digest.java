package org.libra.spark.reuse;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Map;
import java.util.TreeMap;

/** A SHA-256 hash of a sequence of values. Each value is hashed with its length. */
final class Digest {
  private final Hasher hash = Hashing.sha256().newHasher();

  /** Adds the text of each value. */
  void add(Object... values) {
    for (Object value : values) {
      addBytes(String.valueOf(value).getBytes(StandardCharsets.UTF_8));
    }
  }

  void addBytes(byte[] bytes) {
    hash.putInt(bytes.length).putBytes(bytes);
  }

  void addSorted(Map<String, String> entries) {
    add(entries.size());
    new TreeMap<>(entries).forEach(this::add);
  }

  String finish() {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(hash.hash().asBytes());
  }
}
