use super::super::wire::tests::with_random_bytes;
use super::super::wire::{put_bytes, put_varint};
use super::*;

const FILTER: u32 = 4;
const LIMIT: u32 = 8;
const RANGE: u32 = 15;
const SHOW_STRING: u32 = 20;

/// A message with one field.
fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    put_bytes(&mut message, number, value);
    message
}

/// Nested messages. `numbers[0]` is the outermost field.
fn nested(numbers: &[u32], value: &[u8]) -> Vec<u8> {
    let numbers = numbers.iter().rev();
    numbers.fold(value.to_owned(), |inner, number| field(*number, &inner))
}

fn read(numbers: &[u32], value: &[u8]) -> Execution {
    Execution::read(&nested(numbers, value), 100)
}

/// The execution's code, description and kind.
fn summary(execution: &Execution) -> (&str, Option<&str>, Kind) {
    let description = execution.description.as_deref();
    (&execution.code, description, execution.kind)
}

#[test]
fn sql_text_is_extracted_from_commands_and_nested_relations() {
    let text = b"SELECT 1";
    let below = Some("ShowString of Limit of SQL");
    let (show, limit) = (SHOW_STRING, LIMIT);
    let cases: [(&[u32], _, _); 6] = [
        (
            &[PLAN, COMMAND, SQL_COMMAND, 6, SQL, 1],
            None,
            Kind::Analysis,
        ),
        (&[PLAN, COMMAND, SQL_COMMAND, 1], None, Kind::Analysis),
        (&[PLAN, ROOT, SQL, 1], None, Kind::Work),
        (&[PLAN, ROOT, show, 1, limit, 1, SQL, 1], below, Kind::Work),
        (
            &[PLAN, COMMAND, 2, 1, SQL, 1],
            Some("WriteOperation of SQL"),
            Kind::Work,
        ),
        // WithRelations can contain a command beside the SQL text.
        (
            &[PLAN, COMMAND, SQL_COMMAND, 6, 41, 1, SQL, 1],
            Some("WithRelations of SQL"),
            Kind::Work,
        ),
    ];
    for (numbers, description, kind) in cases {
        let execution = read(numbers, text);
        assert_eq!(
            summary(&execution),
            ("SELECT 1", description, kind),
            "{numbers:?}"
        );
    }
}

#[test]
fn queries_and_writes_leave_their_session_unchanged() {
    let command: &[u32] = &[PLAN, COMMAND, SQL_COMMAND, 1];
    let cases: [(&[u32], &str, bool); 6] = [
        (&[PLAN, ROOT, RANGE], "", true),
        (&[PLAN, COMMAND, 2, 1, RANGE], "", true),
        (command, "INSERT INTO t VALUES (1)", true),
        (command, "SET a = 1", false),
        (&[PLAN, ROOT, SQL, 1], "USE sales", false),
        // CreateDataFrameView.
        (&[PLAN, COMMAND, 3, 1, SQL, 1], "SELECT 1", false),
    ];
    for (numbers, text, expected) in cases {
        let execution = read(numbers, text.as_bytes());
        assert_eq!(
            execution.forwarded.leaves_session_unchanged, expected,
            "{numbers:?} {text}"
        );
    }
}

#[test]
fn a_plan_without_sql_is_labelled_with_its_operators() {
    let long = "Filter of Filter of Filter of Filter of Filter of …";
    let cases: [(&[u32], _); 8] = [
        (&[PLAN, ROOT, RANGE], "Range"),
        (&[PLAN, ROOT, FILTER, 1, RANGE], "Filter of Range"),
        (&[PLAN, ROOT, FILTER, 1, 12345], "Filter of DataFrame"),
        (
            &[PLAN, COMMAND, 2, 1, 3, 1, 2],
            "WriteOperation of Project of Read",
        ),
        (&[PLAN, ROOT, 4, 1, 4, 1, 4, 1, 4, 1, 4, 1, RANGE], long),
        (&[PLAN, 12345], "DataFrame"),
        (&[PLAN], "DataFrame"),
        (&[], "DataFrame"),
    ];
    for (numbers, code) in cases {
        let execution = read(numbers, b"");
        assert_eq!(summary(&execution), (code, None, Kind::Work), "{numbers:?}");
    }
}

#[test]
fn the_label_of_a_command_includes_its_object_name() {
    let cases: [(&[u32], _, _); 6] = [
        (&[6, 10], "clicks", "WriteStreamOperationStart `clicks`"),
        (&[6, 10], "", "WriteStreamOperationStart"),
        (&[17, 1, 1, 1], "org.a.KMeans", "MlCommand Fit `KMeans`"),
        (&[19, 2, 2], "sales", "PipelineCommand DefineOutput `sales`"),
        (&[19, 5, 6], "file:/a", "PipelineCommand StartRun `file:/a`"),
        (&[19, 99], "", "PipelineCommand"),
    ];
    for (numbers, name, code) in cases {
        let numbers = [&[PLAN, COMMAND], numbers].concat();
        assert_eq!(read(&numbers, name.as_bytes()).code, code);
    }
}

#[test]
fn commands_that_only_wait_or_clean_up_do_not_count_as_work() {
    let cases: [(&[u32], Kind); 16] = [
        (&[7, 9], Kind::Waiting),
        (&[7, 6], Kind::Waiting),
        (&[7, 5], Kind::Waiting),
        (&[9, 3], Kind::Waiting),
        (&[9, 1], Kind::Waiting),
        (&[9, 5], Kind::Work),
        (&[11, 1], Kind::Waiting),
        (&[19, 7], Kind::Waiting),
        (&[19, 5], Kind::Work),
        (&[8], Kind::Housekeeping),
        (&[13], Kind::ResourceProfile),
        (&[15], Kind::Cleanup),
        (&[17, 3], Kind::Cleanup),
        (&[17, 7], Kind::Cleanup),
        (&[17, 8], Kind::Housekeeping),
        (&[17, 1], Kind::Work),
    ];
    for (numbers, kind) in cases {
        let numbers = [&[PLAN, COMMAND], numbers].concat();
        assert_eq!(read(&numbers, b"").kind, kind, "{numbers:?}");
    }
    let await_termination = [field(1, b"id"), field(9, b"")].concat();
    let execution = read(&[PLAN, COMMAND, STREAMING_QUERY], &await_termination);
    assert_eq!(execution.kind, Kind::Waiting);
}

#[test]
fn an_analyze_request_is_labelled_with_its_sql_text() {
    let below = Some("AnalyzePlan of SQL");
    for numbers in [&[4, 1, ROOT, SQL, 1] as &[u32], &[14, 1, SQL, 1]] {
        let analysis = Execution::read_analysis(&nested(numbers, b"CALL a.b()"), 100);
        assert_eq!(summary(&analysis), ("CALL a.b()", below, Kind::Work));
    }
    let unknown = Execution::read_analysis(b"?", 100);
    assert_eq!(unknown.code, "AnalyzePlan of DataFrame");
}

#[test]
fn a_command_with_duplicate_fields_is_classified_as_work() {
    let query = field(1, b"SELECT 1");
    let command = field(1, b"DROP TABLE t");
    let two_texts = [query.clone(), command.clone()].concat();
    let other_input = [query, nested(&[6, SQL], &command)].concat();
    let two_parts = [field(7, b""), field(1, b"")].concat();
    let cases: [(&[u32], _); 4] = [
        (&[SQL_COMMAND], &two_texts),
        (&[SQL_COMMAND, 6, SQL], &two_texts),
        (&[SQL_COMMAND], &other_input),
        (&[17], &two_parts),
    ];
    for (numbers, value) in cases {
        let numbers = [&[PLAN, COMMAND], numbers].concat();
        assert_eq!(read(&numbers, value).kind, Kind::Work, "{numbers:?}");
    }
}

#[test]
fn a_compressed_plan_is_parsed_only_within_the_size_limit() {
    let compressed = |op_type: u32, operation: &[u8]| {
        let data = zstd::bulk::compress(operation, 1).unwrap();
        let mut message = field(1, &data);
        put_varint(&mut message, 2, u64::from(op_type));
        put_varint(&mut message, 3, 1);
        read(&[PLAN, COMPRESSED], &message)
    };
    let text = "SELECT 1";
    let query = compressed(COMMAND, &nested(&[SQL_COMMAND, 6, SQL, 1], text.as_bytes()));
    assert_eq!(summary(&query), (text, None, Kind::Analysis));
    let relation = compressed(ROOT, &nested(&[FILTER, 1, RANGE], b""));
    assert_eq!(summary(&relation), ("Filter of Range", None, Kind::Work));
    let unread = ("DataFrame", None, Kind::Work);
    let large = compressed(ROOT, &nested(&[SQL, 1], &vec![b' '; MAX_DECOMPRESSED]));
    assert_eq!(summary(&large), unread);
    assert_eq!(summary(&compressed(COMPRESSED, b"")), unread);
    let broken = read(&[PLAN, COMPRESSED, 1], b"no zstd");
    assert_eq!(summary(&broken), unread);
}

#[test]
fn the_plan_parser_keeps_only_valid_tags() {
    let mut message = nested(&[REQUEST_OPTIONS, 2], b"");
    assert!(!Execution::read(&message, 100).forwarded.reattachable);
    let mut reattach = Vec::new();
    put_varint(&mut reattach, 1, 1);
    message.extend(nested(&[REQUEST_OPTIONS, 1], &reattach));
    put_bytes(&mut message, TAGS, &[b'a'; MAX_TAG_BYTES + 1]);
    put_bytes(&mut message, TAGS, &[0xff]);
    for _ in 0..=MAX_TAGS {
        put_bytes(&mut message, TAGS, "é".as_bytes());
    }
    let execution = Execution::read(&message, 100);
    assert!(execution.forwarded.reattachable);
    assert_eq!(execution.forwarded.tags, ["é"; MAX_TAGS]);
}

#[test]
fn a_long_text_is_truncated_at_a_character_boundary() {
    for (max, expected) in [(9, "SELECT é"), (8, "SELEC…"), (3, "…"), (0, "…")] {
        assert_eq!(shortened("SELECT é", max), expected);
    }
    assert_eq!(shortened("éé…", 6), "é…");
}

#[test]
fn plan_parsing_stops_at_the_depth_limit() {
    let filters = |levels| [vec![PLAN, ROOT], [FILTER, 1].repeat(levels), vec![SQL, 1]].concat();
    let code = |levels| read(&filters(levels), b"SELECT 1").code;
    assert_eq!(code(MAX_LEVELS - 1), "SELECT 1");
    assert!(code(MAX_LEVELS).starts_with("Filter of Filter"));
}

#[test]
fn arbitrary_bytes_do_not_panic_the_plan_parser() {
    with_random_bytes(|bytes| {
        let execution = Execution::read(bytes, 20);
        assert!(execution.code.len() <= 20);
        for numbers in [
            &[PLAN] as &[u32],
            &[PLAN, ROOT],
            &[PLAN, COMMAND],
            &[PLAN, COMMAND, 5],
        ] {
            read(numbers, bytes);
        }
    });
}
