package org.libra.spark.scheduling.diagnostics;

import java.beans.PropertyChangeListener;
import java.util.List;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.LogManager;
import org.apache.logging.log4j.Marker;
import org.apache.logging.log4j.core.LogEvent;
import org.apache.logging.log4j.core.LoggerContext;
import org.apache.logging.log4j.core.async.AsyncLoggerContext;
import org.apache.logging.log4j.core.config.LoggerConfig;
import org.apache.logging.log4j.core.config.Property;
import org.apache.logging.log4j.core.impl.LogEventFactory;
import org.apache.logging.log4j.message.Message;
import org.apache.logging.log4j.message.SimpleMessage;
import org.apache.logging.slf4j.Log4jLoggerFactory;
import org.apache.spark.SparkContext;
import org.slf4j.ILoggerFactory;
import org.slf4j.LoggerFactory;

/**
 * Puts a statement's id before its messages in the driver's log, and collects its warnings and
 * errors. Unlike an appender, a factory of events always runs on the thread that logs, and works
 * with each layout that the operator may have.
 */
final class LogHook implements LogEventFactory {
  private static final PropertyChangeListener ON_NEW_CONFIGURATION =
      event -> wrapLoggers((LoggerContext) event.getSource());

  private static volatile LogAttribution attribution;

  private final LogEventFactory original;

  private LogHook(LogEventFactory original) {
    this.original = original;
  }

  /** Call this once for each SparkContext. Returns why no event will come, or null. */
  static String install(SparkContext spark) {
    attribution = new LogAttribution(spark);
    Object context = LogManager.getContext(SparkContext.class.getClassLoader(), false);
    String problem = problemWith(LoggerFactory.getILoggerFactory(), context);
    if (problem == null && context instanceof LoggerContext it) {
      it.removePropertyChangeListener(ON_NEW_CONFIGURATION);
      it.addPropertyChangeListener(ON_NEW_CONFIGURATION);
      wrapLoggers(it);
    }
    return problem;
  }

  /** Spark logs through SLF4J, which may use another library even if Log4j 2 is there. */
  static String problemWith(ILoggerFactory binding, Object context) {
    if (!(binding instanceof Log4jLoggerFactory && context instanceof LoggerContext)) {
      return Diagnostics.NO_LOG4J;
    }
    return context instanceof AsyncLoggerContext ? "all of Spark's loggers are asynchronous" : null;
  }

  private static void wrapLoggers(LoggerContext context) {
    wrap(context.getConfiguration().getRootLogger());
    context.getConfiguration().getLoggers().values().forEach(LogHook::wrap);
  }

  private static synchronized void wrap(LoggerConfig logger) {
    if (!(logger.getLogEventFactory() instanceof LogHook)) {
      logger.setLogEventFactory(new LogHook(logger.getLogEventFactory()));
    }
  }

  @Override
  public LogEvent createEvent(
      String logger,
      Marker marker,
      String wrapper,
      Level level,
      Message message,
      List<Property> properties,
      Throwable error) {
    return createEvent(logger, marker, wrapper, null, level, message, properties, error);
  }

  @Override
  public LogEvent createEvent(
      String logger,
      Marker marker,
      String wrapper,
      StackTraceElement location,
      Level level,
      Message message,
      List<Property> properties,
      Throwable error) {
    Message marked = collect(logger, level, message, error);
    return original.createEvent(
        logger, marker, wrapper, location, level, marked, properties, error);
  }

  /** Returns the message for the driver's own log. */
  private static Message collect(String logger, Level level, Message message, Throwable error) {
    try {
      boolean isWarning = level.isMoreSpecificThan(Level.WARN);
      Diagnostics statement = attribution.ofThread();
      if (statement == null && isWarning) {
        statement = attribution.ofSchedulerLine(logger, message::getFormattedMessage);
      }
      if (statement == null) {
        return message;
      }
      String text = message.getFormattedMessage();
      if (isWarning) {
        StatementLog.Line line =
            new StatementLog.Line(
                System.currentTimeMillis(),
                level.name(),
                logger,
                Messages.shorten(text),
                Cause.chainOf(error));
        statement.add(LogAttribution.mayBeAboutOthers(statement) ? line.withoutMessages() : line);
      }
      return new SimpleMessage("[" + statement.id + "] " + text);
    } catch (RuntimeException ignored) {
      // The driver's log must get the event. Logging this failure could repeat it.
      return message;
    }
  }
}
