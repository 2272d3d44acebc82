package org.libra.spark.session;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.SecureRandom;
import java.util.Arrays;
import java.util.Base64;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.Pattern;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.StoreCredentials;

/**
 * Encrypts the secrets in a session's state, such as passwords in settings, before Libra gets them.
 *
 * <p>The key is a file in the {@link SharedDirectory}. The coordinators never get the key, so
 * neither their data nor their backups reveal a secret.
 */
final class SessionSecrets {
  private static final String DIRECTORY = "keys";

  /**
   * The prefix of an encrypted value. The name of the key's file and the encrypted data follow it.
   */
  private static final String PREFIX = "encrypted:";

  private static final int KEY_BYTES = 32;
  private static final int NONCE_BYTES = 12;
  private static final int TAG_BITS = 128;

  private static final FsPermission OWNER_ONLY = new FsPermission((short) 0600);

  /** The encryption keys that this server has loaded, by the names of their files. */
  private static final Map<String, byte[]> KEYS = new ConcurrentHashMap<>();

  private final SharedDirectory directory;
  private final Pattern secret;

  SessionSecrets(SessionHolder holder) {
    directory = new SharedDirectory(holder);
    secret = Pattern.compile(StoreCredentials.secretNames(SparkEnv.get().conf()));
  }

  /** Encrypts the entry's value if it may contain a secret. */
  String hide(SessionLog.Entry entry) throws IOException, GeneralSecurityException {
    String text = entry.call() == null ? entry.value() : entry.call().text();
    boolean isSecret =
        entry.kind().equals(SessionUploads.KIND)
            || secret.matcher(entry.name() + " " + text).find();
    if (entry.value().isEmpty() || !isSecret) {
      return entry.value();
    }
    String name = presentKey();
    byte[] nonce = new byte[NONCE_BYTES];
    new SecureRandom().nextBytes(nonce);
    byte[] data =
        cipher(Cipher.ENCRYPT_MODE, name, nonce)
            .doFinal(entry.value().getBytes(StandardCharsets.UTF_8));
    byte[] all = Arrays.copyOf(nonce, NONCE_BYTES + data.length);
    System.arraycopy(data, 0, all, NONCE_BYTES, data.length);
    return PREFIX + name + ":" + Base64.getEncoder().encodeToString(all);
  }

  /** Decrypts a value that {@link #hide} has encrypted. Other values stay as they are. */
  String reveal(String value) throws IOException, GeneralSecurityException {
    if (!value.startsWith(PREFIX)) {
      return value;
    }
    int end = value.indexOf(':', PREFIX.length());
    byte[] all = Base64.getDecoder().decode(value.substring(end + 1));
    byte[] nonce = Arrays.copyOf(all, NONCE_BYTES);
    Cipher cipher = cipher(Cipher.DECRYPT_MODE, value.substring(PREFIX.length(), end), nonce);
    return new String(
        cipher.doFinal(all, NONCE_BYTES, all.length - NONCE_BYTES), StandardCharsets.UTF_8);
  }

  private Cipher cipher(int mode, String key, byte[] nonce)
      throws IOException, GeneralSecurityException {
    byte[] known = KEYS.get(key);
    if (known == null) {
      Path path = new Path(directory.path(DIRECTORY), key);
      try (InputStream file = directory.files(path).open(path)) {
        known = file.readNBytes(KEY_BYTES);
      }
      KEYS.put(key, known);
    }
    Cipher cipher = Cipher.getInstance("AES/GCM/NoPadding");
    cipher.init(mode, new SecretKeySpec(known, "AES"), new GCMParameterSpec(TAG_BITS, nonce));
    return cipher;
  }

  /**
   * Returns the name of a key that all servers can read. If there is no key yet, this creates one.
   */
  private String presentKey() throws IOException {
    if (!KEYS.isEmpty()) {
      return KEYS.keySet().iterator().next();
    }
    Path keys = directory.path(DIRECTORY);
    FileSystem files = directory.files(keys);
    FileStatus[] known = files.exists(keys) ? files.listStatus(keys) : new FileStatus[0];
    for (FileStatus file : known) {
      // Skip key files that are too short, because another server may still be writing them.
      if (file.getLen() == KEY_BYTES) {
        return file.getPath().getName();
      }
    }
    byte[] key = new byte[KEY_BYTES];
    new SecureRandom().nextBytes(key);
    String name = UUID.randomUUID().toString();
    try (OutputStream file = FileSystem.create(files, new Path(keys, name), OWNER_ONLY)) {
      file.write(key);
    }
    KEYS.put(name, key);
    return name;
  }
}
