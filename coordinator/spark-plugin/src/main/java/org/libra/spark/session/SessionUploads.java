package org.libra.spark.session;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.StandardCopyOption;
import java.security.GeneralSecurityException;
import java.security.SecureRandom;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import javax.crypto.Cipher;
import javax.crypto.CipherInputStream;
import javax.crypto.CipherOutputStream;
import javax.crypto.spec.IvParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkEnv;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.sql.artifact.ArtifactManager;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.storage.BlockData;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.CacheId;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionObjectFormats.Upload;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Saves and restores the artifacts that a session's client has uploaded: DataFrame rows, Python
 * modules and jars.
 *
 * <p>Copies are stored in the {@link SharedDirectory}, which all Spark servers of a catalog can
 * read. Each copy is encrypted with its own key, which the coordinators store.
 */
final class SessionUploads {
  static final String KIND = "upload";
  private static final Logger LOG = LoggerFactory.getLogger(SessionUploads.class);
  private static final String DIRECTORY = "uploads";

  /** The name prefix of uploads that contain the rows of a DataFrame. */
  private static final String ROWS = "cache/";

  private static final int KEY_BYTES = 32;

  /**
   * The name suffix of the directory that counts the references to an upload. The directory has one
   * empty file for each cloned session that shares the upload.
   */
  private static final String SHARED = ".shared";

  /**
   * The settings that limit the size of the stored uploads: for one session, and for all sessions
   * together.
   */
  private static final String SESSION_LIMIT = "spark.libra.uploads.maxPerSession";

  private static final String TOTAL_LIMIT = "spark.libra.uploads.maxTotal";

  private final SessionHolder holder;
  private final SharedDirectory directory;

  /** The names of the uploads that have not been stored yet. */
  private final Set<String> pending = ConcurrentHashMap.newKeySet();

  SessionUploads(SessionHolder holder) {
    this.holder = holder;
    directory = new SharedDirectory(holder);
  }

  void record(AddArtifactsRequest request) {
    request.getBatch().getArtifactsList().forEach(artifact -> pending.add(artifact.getName()));
    if (request.hasBeginChunk()) {
      pending.add(request.getBeginChunk().getName());
    }
  }

  /** Stores the files that were uploaded since the last call, and adds them to the log. */
  void save(SessionLog log) {
    for (String name : Set.copyOf(pending)) {
      pending.remove(name);
      try (InputStream data = open(name)) {
        checkRoom(log, data.available());
        log.add(KIND, name, save(data), null);
        log.setLoss(KIND + " " + name, null);
      } catch (NoSuchFileException missing) {
        // The upload is still in progress. Marking it as not restorable keeps the session on this
        // server until the upload ends.
        pending.add(name);
        log.setLoss(KIND + " " + name, "its upload to Spark is incomplete");
      } catch (IOException | GeneralSecurityException | RuntimeException error) {
        LOG.warn("cannot keep {}", name, error);
        log.setLoss(KIND + " " + name, String.valueOf(error.getMessage()));
      }
    }
  }

  private void checkRoom(SessionLog log, long bytes) throws IOException {
    long ofSession = bytes;
    for (Upload upload : uploads(log)) {
      ofSession += upload.bytes();
    }
    checkLimit(ofSession, SESSION_LIMIT, "1g");
    Path all = directory.path(DIRECTORY);
    long ofAll =
        directory.files(all).exists(all)
            ? directory.files(all).getContentSummary(all).getLength()
            : 0;
    checkLimit(ofAll + bytes, TOTAL_LIMIT, "100g");
  }

  /**
   * Throws if {@code bytes} exceeds the limit in the setting {@code key}. The limit is read from
   * the server's SparkConf, so sessions cannot raise it.
   */
  private static void checkLimit(long bytes, String key, String byDefault) throws IOException {
    long limit = SparkEnv.get().conf().getSizeAsBytes(key, byDefault);
    if (bytes > limit) {
      throw new IOException(
          "the uploads would total " + bytes + " bytes, but " + key + " allows only " + limit);
    }
  }

  private static List<Upload> uploads(SessionLog log) throws IOException {
    List<Upload> uploads = new ArrayList<>();
    for (SessionLog.Entry entry : log.entries()) {
      if (entry.kind().equals(KIND)) {
        uploads.add(Json.read(entry.value(), Upload.class));
      }
    }
    return uploads;
  }

  /**
   * Opens an uploaded artifact. Uploaded DataFrame rows come from Spark's block manager, and all
   * other artifacts from the session's artifact directory.
   */
  private InputStream open(String name) throws IOException {
    ArtifactManager artifacts = holder.artifactManager();
    if (!name.startsWith(ROWS)) {
      return Files.newInputStream(artifacts.artifactPath().resolve(withoutFragment(name)));
    }
    Option<CacheId> id = artifacts.getCachedBlockId(name.substring(ROWS.length()));
    BlockManager blocks = SparkEnv.get().blockManager();
    Option<BlockData> data = id.isEmpty() ? Option.empty() : blocks.getLocalBytes(id.get());
    if (data.isEmpty()) {
      throw new NoSuchFileException(name);
    }
    try (InputStream rows = data.get().toInputStream()) {
      return new ByteArrayInputStream(rows.readAllBytes());
    } finally {
      blocks.releaseLock(id.get(), Option.empty());
    }
  }

  private String save(InputStream data) throws IOException, GeneralSecurityException {
    byte[] key = new byte[KEY_BYTES];
    new SecureRandom().nextBytes(key);
    Path file = new Path(directory.path(DIRECTORY), UUID.randomUUID().toString());

    try (OutputStream out =
        new CipherOutputStream(
            directory.files(file).create(file), cipher(Cipher.ENCRYPT_MODE, key))) {
      return Json.write(new Upload(data.transferTo(out), file.toString(), key));
    }
  }

  /** Returns an AES-CTR cipher. A zero IV is safe, because each key encrypts only one file. */
  private static Cipher cipher(int mode, byte[] key) throws GeneralSecurityException {
    Cipher cipher = Cipher.getInstance("AES/CTR/NoPadding");
    cipher.init(mode, new SecretKeySpec(key, "AES"), new IvParameterSpec(new byte[16]));
    return cipher;
  }

  /** Adds a stored upload to the session, as if the client had sent it again. */
  void restore(String name, Upload upload) throws IOException, GeneralSecurityException {
    Path file = new Path(upload.file());
    Cipher cipher = cipher(Cipher.DECRYPT_MODE, upload.key());
    java.nio.file.Path copy = Files.createTempFile("upload", "");
    try (InputStream data = new CipherInputStream(directory.files(file).open(file), cipher)) {
      Files.copy(data, copy, StandardCopyOption.REPLACE_EXISTING);
    }
    int fragment = name.indexOf('#');
    Option<String> unpackedAs =
        fragment < 0 ? Option.empty() : Option.apply(name.substring(fragment + 1));
    // addArtifact moves the temporary file into the session's artifact directory.
    holder.addArtifact(java.nio.file.Path.of(withoutFragment(name)), copy, unpackedAs);
    Files.deleteIfExists(copy);
  }

  /** Increments the reference count of an upload that a cloned session shares with its original. */
  void share(Upload upload) throws IOException {
    Path reference = new Path(upload.file() + SHARED, UUID.randomUUID().toString());
    directory.files(reference).create(reference).close();
  }

  /** Deletes the files of a session that has ended, unless another session needs them. */
  void delete(SessionLog log) {
    try {
      for (Upload upload : uploads(log)) {
        release(new Path(upload.file()));
      }
    } catch (IOException error) {
      LOG.warn("cannot delete the uploads of a session", error);
    }
  }

  /**
   * Releases one reference to an upload, and deletes the file if no other session uses it. In an
   * object store, two concurrent releases can remove the same reference. The file is then never
   * deleted, which only wastes space.
   */
  private void release(Path file) throws IOException {
    FileSystem files = directory.files(file);
    Path references = file.suffix(SHARED);
    if (files.exists(references)) {
      for (FileStatus reference : files.listStatus(references)) {
        if (files.delete(reference.getPath(), false)) {
          return;
        }
      }
      files.delete(references, true);
    }
    files.delete(file, false);
  }

  /** Removes the part after {@code #}, which is the directory to unpack an archive into. */
  private static String withoutFragment(String name) {
    int fragment = name.indexOf('#');
    return fragment < 0 ? name : name.substring(0, fragment);
  }
}
