package org.libra.spark.resultcache;

import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Map;
import java.util.TreeMap;

/** A SHA-256 hash of a sequence of values. Each value is hashed with its length. */
final class Digest {
  private final Hasher hash = Hashing.sha256().newHasher();
  private boolean hasReference;

  /** Adds the text of each value. */
  void add(Object... values) {
    for (Object value : values) {
      String text = String.valueOf(value);
      hasReference |= KeySettings.hasReference(text);
      addBytes(text.getBytes(StandardCharsets.UTF_8));
    }
  }

  void addBytes(byte[] bytes) {
    hash.putInt(bytes.length).putBytes(bytes);
  }

  void addSorted(Map<String, String> entries) {
    add(entries.size());
    new TreeMap<>(entries).forEach(this::add);
  }

  /** Returns whether one of the texts so far may refer to a setting. */
  boolean hasReference() {
    return hasReference;
  }

  String finish() {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(hash.hash().asBytes());
  }
}
