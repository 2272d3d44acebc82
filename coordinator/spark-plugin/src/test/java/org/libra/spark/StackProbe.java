package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.sql.SparkSessionExtensions;
import org.junit.jupiter.api.DynamicTest;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Hook;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.write.WriteAttempts;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/** An extension of Spark that asks the questions of {@link CallStack} where the plug-in does. */
public final class StackProbe extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  /** The questions, by name. */
  static final Map<String, Method> QUESTIONS = new TreeMap<>();

  /** What the plug-in finds out without the stack, but at the same places. */
  private static final Map<String, BooleanSupplier> OTHER_QUESTIONS =
      Map.of(
          "isInExplain",
          DriverContext::isInExplain,
          "isRepeatable",
          () -> WriteAttempts.current().isRepeatable(() -> false));

  private static final Predicate<String> COVERS_INNER_PLANS =
      name -> CommandTable.named(name).coversInnerPlans();

  static {
    for (Method method : CallStack.class.getDeclaredMethods()) {
      if (!Modifier.isPrivate(method.getModifiers()) && method.getReturnType() == boolean.class) {
        QUESTIONS.put(method.getName(), method);
      }
    }
  }

  enum Place {
    PARSER,
    CHECK,
    NORMALIZATION,
    PLANNER,
    PREPARATION,
    /** The action of the case calls {@link #visit} itself. */
    ACTION
  }

  /**
   * The answers at the first visit of a place whose text begins with a pattern. The text of a plan
   * is its tree.
   *
   * @param answers the names of questions. A leading "!" stands for the answer false
   */
  record Expectation(Place place, Pattern text, List<String> answers) {}

  record Case(String name, Runnable action, List<Expectation> expectations) {
    Case(String name, Runnable action, Expectation... expectations) {
      this(name, action, List.of(expectations));
    }
  }

  private record Run(Case running, Map<Expectation, List<String>> answers, List<String> visits) {}

  private static volatile Run run;

  static Expectation at(Place place, String text, String answers) {
    return new Expectation(place, Pattern.compile(text), List.of(answers.split(" ")));
  }

  /** Returns the answers that some cases expect. */
  static Stream<String> answersOf(List<Case> cases) {
    return cases.stream()
        .flatMap(it -> it.expectations().stream())
        .flatMap(it -> it.answers().stream());
  }

  static Stream<DynamicTest> tests(List<Case> cases) {
    return cases.stream().map(it -> DynamicTest.dynamicTest(it.name(), () -> check(it)));
  }

  private static void check(Case running) {
    Run started = new Run(running, new ConcurrentHashMap<>(), new CopyOnWriteArrayList<>());
    run = started;
    try {
      running.action().run();
    } finally {
      run = null;
    }
    List<String> faults = new ArrayList<>();
    for (Expectation expected : running.expectations()) {
      List<String> answers = started.answers().get(expected);
      if (answers == null) {
        faults.add("none of these visits matches " + expected + ": " + started.visits());
      } else {
        answers.stream()
            .filter(answer -> !expected.answers().contains(answer))
            .forEach(
                answer -> faults.add(answer + " at " + expected.place() + " " + expected.text()));
      }
    }
    assertEquals(List.of(), faults, running.name());
  }

  /**
   * Asks the questions of the running case, if it expects this visit.
   *
   * @param subject gives the text. A thread or an error is also the argument of the questions
   */
  static void visit(Place place, Object subject) {
    Run current = run;
    if (current == null) {
      return;
    }
    String text = subject.toString();
    current.visits().add(place + " " + text.lines().findFirst().orElse("").split("[ (]")[0]);
    for (Expectation expected : current.running().expectations()) {
      if (expected.place() == place && expected.text().matcher(text).lookingAt()) {
        current
            .answers()
            .putIfAbsent(
                expected,
                expected.answers().stream()
                    .map(answer -> answer.replace("!", ""))
                    .map(question -> (ask(question, subject) ? "" : "!") + question)
                    .toList());
      }
    }
  }

  private static boolean ask(String question, Object subject) {
    if (OTHER_QUESTIONS.containsKey(question)) {
      return OTHER_QUESTIONS.get(question).getAsBoolean();
    }
    List<Object> candidates =
        List.of(
            subject,
            Thread.currentThread(),
            Pattern.compile("org\\.apache\\.spark\\.ml\\."),
            COVERS_INNER_PLANS);
    Method method = QUESTIONS.get(question);
    Object[] arguments =
        Stream.of(method.getParameterTypes())
            .map(type -> candidates.stream().filter(type::isInstance).findFirst().orElseThrow())
            .toArray();
    return (Boolean) Errors.orThrow(() -> method.invoke(null, arguments));
  }

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    String name = "StackProbe";
    Stream.of(
            Hook.parser(
                name,
                (parser, session) ->
                    ForwardingProxy.create(
                        parser,
                        (method, arguments, original) -> {
                          if (method.getName().equals("parsePlan")) {
                            visit(Place.PARSER, arguments[0]);
                          }
                          return original.run();
                        })),
            Hook.checkAnalysis(name, (plan, session) -> visit(Place.CHECK, plan)),
            Hook.beforeExecution(
                name, session -> PlanRule.observer(plan -> visit(Place.NORMALIZATION, plan))),
            Hook.afterOptimization(name, (plan, session) -> visit(Place.PLANNER, plan)),
            Hook.executedPlan(name, (plan, session) -> visit(Place.PREPARATION, plan)))
        .forEach(hook -> hook.installer().accept(extensions, session -> Optional.empty()));
    return BoxedUnit.UNIT;
  }
}
