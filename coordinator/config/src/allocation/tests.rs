//! Reads valid and invalid allocation files.

use proptest::prelude::*;

use super::*;

const GUIDE: &str = r#"<?xml version="1.0"?>
<allocations>
  <!-- Default pool -->
  <pool name="default">
    <schedulingMode>FAIR</schedulingMode>
    <weight>1</weight>        <!-- Relative share -->
    <minShare>2</minShare>    <!-- Minimum cores -->
  </pool>
  <pool name="high-priority">
    <schedulingMode>fair</schedulingMode>
    <weight> 3 </weight>
    <minShare>4</minShare>
    <maxRunning>7</maxRunning>
  </pool>
</allocations>
"#;

fn pool(name: &str, weight: u32, min_share: u32, mode: SchedulingMode, max: u32) -> PoolRecord {
    PoolRecord {
        name: name.to_owned(),
        weight,
        min_share,
        scheduling_mode: mode.into(),
        max_running: max,
        ..PoolRecord::default()
    }
}

#[test]
fn the_guide_example_parses_without_warnings() {
    let read = read_allocations(GUIDE).unwrap();
    assert_eq!(read.warnings, [""; 0]);
    assert_eq!(
        read.pools,
        [
            pool("default", 1, 2, SchedulingMode::Fair, 0),
            pool("high-priority", 3, 4, SchedulingMode::Fair, 7),
        ]
    );
}

#[test]
fn an_xml_comment_inside_a_value_is_ignored() {
    let weight = "<weight>1<!-- for now -->2</weight>";
    let text = format!("<allocations><pool name='a'>{weight}</pool></allocations>");
    assert_eq!(read_allocations(&text).unwrap().pools[0].weight, 12);
}

#[test]
fn a_file_with_too_many_pools_is_refused_with_one_reason() {
    let pools: String = (0..1_200).map(|n| format!("<pool name='p{n}'/>")).collect();
    let text = format!("<allocations>{pools}</allocations>");
    let mistakes = read_allocations(&text).unwrap_err();
    assert_eq!(mistakes.len(), 1, "{mistakes:?}");
}

#[test]
fn omitted_pool_properties_get_the_spark_defaults() {
    let read = read_allocations("<allocations><pool name='a'/></allocations>").unwrap();
    assert_eq!(read.pools[0], pool("a", 1, 0, SchedulingMode::Fifo, 0));
    let named = "<allocations><pool name='default'/></allocations>";
    let named = read_allocations(named).unwrap();
    assert_eq!(
        named.pools,
        [pool("default", 1, 0, SchedulingMode::Fifo, 0)]
    );
    assert_eq!(named.warnings, [""; 0]);
}

#[test]
fn the_implicit_default_pool_uses_fair_scheduling() {
    for text in [
        "<allocations/>",
        "<allocations><pool name='team'/></allocations>",
    ] {
        let read = read_allocations(text).unwrap();
        let default = read.pools.last().unwrap();
        assert_eq!(default, &pool("default", 1, 0, SchedulingMode::Fair, 0));
    }
}

/// Returns the warning for an allocation file that has the lines `between` between its pools, and the lines `within`
/// inside a pool.
fn warning(between: &str, within: &str) -> String {
    let text = format!(
        "<allocations>\n<pool name='default'/>\n{between}\n<pool name='a'>\n{within}\n\
         <weight>2</weight></pool></allocations>"
    );
    let read = read_allocations(&text).unwrap_or_else(|e| panic!("{text}: {e:?}"));
    assert_eq!(read.pools[1], pool("a", 2, 0, SchedulingMode::Fifo, 0));
    assert!(read.warnings.len() <= 1, "{:?}", read.warnings);
    read.warnings.concat()
}

#[test]
fn elements_that_spark_ignores_are_listed_in_one_warning() {
    let timeouts = "<minShareTimeout>60</minShareTimeout>\n\
                    <defaultMinSharePreemptionTimeout>1</defaultMinSharePreemptionTimeout>";
    let both = warning(
        timeouts,
        "<minSharePreemptionTimeout x='1'>5</minSharePreemptionTimeout>",
    );
    for name in [
        "<minShareTimeout> (line 3)",
        "<defaultMinSharePreemptionTimeout> (line 4)",
        "<minSharePreemptionTimeout> (line 6)",
    ] {
        assert!(both.contains(name), "{both}");
    }
    assert!(!both.contains("YARN") && !both.contains("`60`"), "{both}");
    for (within, named) in [
        ("<wieght>1</wieght>", "<wieght> (line 5)"),
        ("<a><b><pool/></b>&lt;</a>", "<a>"),
        ("stray", "text `stray` (line 5)"),
        (
            "<minShare unit='cores'>0</minShare>",
            "attribute `unit` of <minShare>",
        ),
        ("<maxRunningApps>4</maxRunningApps>", "YARN"),
    ] {
        let warning = warning("", within);
        assert!(warning.contains(named), "{within}: {warning}");
    }
    let users = warning(
        "<user name='ann'><maxRunningApps>4</maxRunningApps></user>",
        "",
    );
    assert!(
        users.contains("<user>") && users.contains("YARN"),
        "{users}"
    );
    let many: String = (0..40).map(|n| format!("<e{n}/>")).collect();
    assert!(warning("", &many).contains("and 30 more"));
    assert_eq!(warning("<!-- nothing -->", ""), "");
}

#[test]
fn a_pool_is_found_even_inside_another_xml_element() {
    let text = "<pools><group><pool name='my R&amp;D'/></group><pool name='default'/></pools>";
    let read = read_allocations(text).unwrap();
    let names: Vec<_> = read.pools.iter().map(|pool| pool.name.as_str()).collect();
    assert_eq!(names, ["my R&D", "default"]);
}

#[test]
fn all_errors_of_a_file_are_reported_together() {
    let text = "<allocations>\n<pool name='a'><weight>0</weight>\n<minShare>x</minShare></pool>\n\
                <pool/>\n<pool name='a'/>\n<pool name='b'><schedulingMode>FARE</schedulingMode>\n\
                </pool></allocations>";
    let mistakes = read_allocations(text).unwrap_err();
    let lines: Vec<_> = mistakes.iter().map(|mistake| mistake.line).collect();
    assert_eq!(lines, [2, 3, 4, 5, 6], "{mistakes:?}");
}

#[test]
fn a_yarn_allocation_file_is_rejected_with_an_error_naming_yarn() {
    for pools in [
        "<pool name='a'><pool name='b'/></pool>",
        "<pool name='a'><weight>2.0</weight></pool>",
        "<queue name='a'><weight>1</weight></queue>",
        "<pool name='a'><queue name='b'/></pool>",
    ] {
        let text = format!("<allocations>{pools}</allocations>");
        let mistakes = read_allocations(&text).unwrap_err();
        let [mistake] = &mistakes[..] else {
            panic!("{mistakes:?}")
        };
        assert!(mistake.problem.contains("YARN"), "{}", mistake.problem);
    }
}

#[test]
fn an_invalid_file_is_rejected_with_line_and_reason() {
    let in_pool =
        |xml: &str| format!("<allocations>\n<pool name='a'>\n{xml}\n</pool></allocations>");
    let own = str::to_owned;
    let cases = [
        (String::new(), 1, "root node"),
        (own("<configuration/>"), 1, "<configuration>"),
        (
            own("<allocations>\n<pool/></allocations>"),
            2,
            "needs a name",
        ),
        (
            own("<allocations><pool name=''/></allocations>"),
            1,
            "needs a name",
        ),
        (
            own("<allocations><pool name='a/b'/></allocations>"),
            1,
            "needs a name",
        ),
        (
            own("<allocations>\n<pool name='a'/>\n<pool name='a'/></allocations>"),
            3,
            "twice",
        ),
        (in_pool("<weight>0</weight>"), 3, "from 1"),
        (in_pool("<weight>heavy</weight>"), 3, "`heavy`"),
        (in_pool("<weight/>"), 3, "a whole number"),
        (
            in_pool("<weight>1</weight>\n<weight>2</weight>"),
            4,
            "twice",
        ),
        (in_pool("<weight>1<b/></weight>"), 3, "<b>"),
        (in_pool("<minShare>-1</minShare>"), 3, "from 0"),
        (
            in_pool("<schedulingMode>FARE</schedulingMode>"),
            3,
            "FIFO or FAIR",
        ),
        (in_pool("<maxRunning>0</maxRunning>"), 3, "from 1"),
        (in_pool("<minShare>0&x;</minShare>"), 3, "unknown entity"),
        (
            own("<!DOCTYPE a [<!ENTITY x 'y'>]><allocations/>"),
            1,
            "DTD",
        ),
        (own("<allocations/><allocations/>"), 1, "well-formed"),
        (own("<allocations>\n<pool name='a'>"), 1, "never closed"),
        (own("<allocations>\n</pool>"), 2, "well-formed"),
        (own("<allocations/>\nwords"), 2, "well-formed"),
    ];
    for (text, line, reason) in cases {
        let mistakes = read_allocations(&text).unwrap_err();
        let [mistake] = &mistakes[..] else {
            panic!("{text}: {mistakes:?}")
        };
        assert!(mistake.problem.contains(reason), "{text}: {mistake:?}");
        assert_eq!(mistake.line, line, "{text}: {mistake:?}");
    }
}

proptest! {
    #[test]
    fn arbitrary_text_does_not_panic_the_parser(text in ".{0,200}") {
        let _ = read_allocations(&text);
    }

    #[test]
    fn arbitrary_tag_sequences_do_not_panic_the_parser(parts in prop::collection::vec(prop::sample::select(vec![
        "<allocations>", "</allocations>", "<pool name='a'>", "<pool name=\"b\"/>", "</pool>",
        "<weight>", "</weight>", "1", "&amp;", "<![CDATA[2]]>", "<!--", "-->", "\n", "<", "'",
    ]), 0..30)) {
        let _ = read_allocations(&parts.concat());
    }
}

#[test]
fn the_shipped_allocation_file_equals_the_default_pools() {
    let text = include_str!("../../../../deploy/fairscheduler.xml");
    let read = read_allocations(text).unwrap();
    assert_eq!(read.pools, crate::default_pools());
    assert_eq!(read.warnings, [""; 0]);
}
