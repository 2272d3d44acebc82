"""Catalogs with `identity: user`. The arguments: a directory, and the settings for LDAP as JSON."""

import json
import sys
from pathlib import Path

import faults
import leaks
import permissions
from libra_kit import ports, run_cases
from world import REFUSED, World, create_tables

CLIENTS = {"connect": ports.PySpark, "flight": ports.Adbc, "thrift": ports.PyHive, "livy": ports.Livy}
SCHEMAS = {"alice": "hr", "bob": "sales", "dora": "notes"}
CASES = [
    permissions.spark_has_separate_executors_and_the_store_needs_a_key,
    *((permissions.a_user_writes_only_their_own_schema_under_their_own_name, *it) for it in SCHEMAS.items()),
    *((permissions.a_reader_cannot_write, it) for it in ("bob", "dora")),
    permissions.a_proxy_has_only_the_permissions_of_its_listed_users,
    permissions.a_read_only_token_cannot_write_what_its_user_may,
    permissions.a_mask_applies_to_what_the_catalog_allows,
    *((permissions.each_port_reaches_the_catalog_as_its_user, *it) for it in CLIENTS.items()),
    permissions.concurrent_users_keep_their_identities_on_the_executors,
    permissions.a_small_query_never_reads_with_another_users_reader,
    permissions.a_view_reads_as_its_reader,
    permissions.a_shared_server_refuses_global_views_and_sparks_cache,
    (permissions.a_cached_result_serves_only_its_user, "default", "spark"),
    (permissions.a_cached_result_serves_only_its_user, "dashboards", "coordinator"),
    permissions.lists_have_only_what_the_catalog_shows_the_user,
    permissions.a_revocation_counts_for_the_next_statement_unless_the_pool_allows_staleness,
    *((permissions.a_catalog_with_an_unsafe_setting_is_refused, name, key) for name, (key, _) in REFUSED.items()),
    permissions.grants_shared_sessions_and_code_on_a_shared_server_are_refused,
    permissions.code_on_an_exclusive_server_has_only_its_users_permissions,
    faults.a_disabled_user_gets_no_new_token,
    faults.a_session_works_again_after_an_outage_of_all_token_endpoints,
    faults.no_statement_fails_while_the_keys_are_rotated,
    faults.a_statement_a_batch_and_a_stream_outlive_three_tokens_and_each_coordinator,
    faults.a_moved_session_keeps_its_user,
    faults.writes_take_effect_once_if_spark_is_killed_before_or_after_their_commit,
    leaks.no_ticket_token_or_key_is_in_a_log_an_error_a_plan_a_backup_or_a_python_worker,
]

if __name__ == "__main__":
    world = World(Path(sys.argv[1]), json.loads(sys.argv[2]))
    create_tables(world)
    run_cases((it, world) if callable(it) else (*it, world) for it in CASES)
