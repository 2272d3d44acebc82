package org.libra.spark.session;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.URL;
import java.net.URLClassLoader;
import java.net.URLConnection;
import java.net.URLStreamHandler;
import java.util.Collections;
import java.util.Enumeration;
import java.util.List;
import org.apache.spark.sql.sources.DataSourceRegister;
import org.apache.spark.util.ParentClassLoader;

/**
 * The driver's class loader for all sessions without artifacts. It hides {@code addURL} and {@code
 * close} of its parent, because Spark would close the loader with the first session.
 *
 * <p>It also remembers the list of data sources. Spark searches all jars for that list several
 * times for each table of each analysis, which is a noticeable part of a small query.
 */
final class SharedLoader extends ParentClassLoader {
  private static final String DATA_SOURCES =
      "META-INF/services/" + DataSourceRegister.class.getName();

  static {
    registerAsParallelCapable();
  }

  /** The content of all files that list data sources, when the server had this many added jars. */
  private record DataSources(int jars, URL content) {}

  private final URLClassLoader ofServer;
  private volatile DataSources known;

  /**
   * Creates the loader.
   *
   * @param ofServer the only ancestor that can get more jars
   */
  SharedLoader(ClassLoader parent, URLClassLoader ofServer) {
    super(parent);
    this.ofServer = ofServer;
  }

  @Override
  public Enumeration<URL> getResources(String name) throws IOException {
    if (!name.equals(DATA_SOURCES)) {
      return super.getResources(name);
    }
    int jars = ofServer.getURLs().length;
    DataSources sources = known;
    if (sources == null || sources.jars() != jars) {
      sources = new DataSources(jars, inMemory(concatenate(super.getResources(name))));
      known = sources;
    }
    return Collections.enumeration(List.of(sources.content()));
  }

  private static byte[] concatenate(Enumeration<URL> files) throws IOException {
    ByteArrayOutputStream all = new ByteArrayOutputStream();
    for (URL file : Collections.list(files)) {
      URLConnection connection = file.openConnection();
      connection.setUseCaches(false);
      try (InputStream lines = connection.getInputStream()) {
        lines.transferTo(all);
      }
      all.write('\n');
    }
    return all.toByteArray();
  }

  private static URL inMemory(byte[] content) throws IOException {
    URLStreamHandler handler =
        new URLStreamHandler() {
          @Override
          protected URLConnection openConnection(URL url) {
            return new URLConnection(url) {
              @Override
              public void connect() {}

              @Override
              public InputStream getInputStream() {
                return new ByteArrayInputStream(content);
              }
            };
          }
        };
    return new URL(null, "memory:" + DATA_SOURCES, handler);
  }
}
