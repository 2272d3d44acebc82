package org.libra.spark.authorization.early;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.libra.spark.common.Errors;
import org.sparkproject.connect.protobuf.Message;

/** The kinds of relations, commands and expressions that Libra knows, from {@code kinds.txt}. */
final class ConnectKinds {
  private static final Map<String, Set<String>> BY_MESSAGE = Errors.orThrow(ConnectKinds::read);

  private ConnectKinds() {}

  /** Returns the kind of a message, if it has kinds and this one was not reviewed. */
  static Optional<String> unknownKind(Message message) {
    Set<String> known = BY_MESSAGE.get(message.getDescriptorForType().getFullName());
    if (known == null) {
      return Optional.empty();
    }
    return message.getDescriptorForType().getRealOneofs().stream()
        .filter(message::hasOneof)
        .map(choice -> message.getOneofFieldDescriptor(choice).getName())
        .filter(kind -> !known.contains(kind))
        .findFirst();
  }

  private static Map<String, Set<String>> read() throws IOException {
    Map<String, Set<String>> kinds = new HashMap<>();
    try (InputStream file = ConnectKinds.class.getResourceAsStream("kinds.txt")) {
      new String(file.readAllBytes(), StandardCharsets.UTF_8)
          .lines()
          .filter(line -> !line.isEmpty() && !line.startsWith("#"))
          .map(line -> List.of(line.split(" ")))
          .forEach(
              words ->
                  kinds
                      .computeIfAbsent("spark.connect." + words.get(0), it -> new HashSet<>())
                      .addAll(words.subList(1, words.size())));
    }
    return kinds;
  }
}
