import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** The program of the batches that tests submit. It notes that it runs, writes its log, and ends. */
public final class Once {
  private Once() {}

  /** @param args a directory for the note, a name, the number of lines to write, and for how many ms to run */
  public static void main(String[] args) throws Exception {
    if (args[1].equals("throws")) {
      // Its thread would keep the JVM alive for ever.
      new java.util.Timer();
      throw new IllegalStateException("no input");
    }
    Path note = Path.of(args[0], args[1]);
    Files.writeString(note, "ran\n", StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    int lines = Integer.parseInt(args[2]);
    for (int line = 1; line <= lines; line++) {
      System.out.println("line " + line + " of " + args[1]);
      if (line == lines / 2) {
        Thread.sleep(Long.parseLong(args[3]));
      }
    }
  }
}
