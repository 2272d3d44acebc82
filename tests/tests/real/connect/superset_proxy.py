"""Two people use Apache Superset, which is a proxy in Libra: `superset_proxy.py URL`. Only Alice may read the table `pay`.

They log in to Superset's web application, and call the API that its pages call. Both are administrators of Superset, so each
refusal is Libra's.
"""

import sys

sys.path.pop(0)  # The directory of this file, which would hide the package `superset`.

import os
import tempfile
from pathlib import Path

from libra_kit import DENIED, fails

CONFIG = """
WTF_CSRF_ENABLED = False
SQLLAB_TIMEOUT = 300
DATA_CACHE_CONFIG = {"CACHE_TYPE": "SimpleCache"}
FEATURE_FLAGS = {"CACHE_IMPERSONATION": True}
"""
USERS = "alice", "bob", "mallory"


def install():
    from flask_appbuilder import Model
    from superset import appbuilder, db, security_manager

    Model.metadata.create_all(db.engine)
    appbuilder.add_permissions(update_perms=True)
    security_manager.sync_role_definitions()
    for name in USERS:
        security_manager.add_user(name, name, name, f"{name}@example.org", security_manager.find_role("Admin"), "password")
    db.session.commit()


def log_in(app, name):
    browser = app.test_client()
    browser.post("/login/", data={"username": name, "password": "password"})
    return lambda path, **body: browser.post(f"/api/v1/{path}", json=body)


def accepted(response):
    assert response.status_code < 300, response.text
    return response.json


def refused(response, words):
    assert response.status_code >= 400 and words in response.text, response.text


def each_user_has_their_own_privileges(app, url):
    alice, bob, mallory = (log_in(app, name) for name in USERS)
    database = accepted(alice("database/", database_name="Libra", sqlalchemy_uri=url, impersonate_user=True))["id"]

    def sql_lab(user, sql):
        return user("sqllab/execute/", database_id=database, schema="default", sql=sql)

    for user, name in (alice, "alice"), (bob, "bob"):
        assert accepted(sql_lab(user, "SELECT current_user() AS who"))["data"] == [{"who": name}]
    assert accepted(sql_lab(alice, "SELECT amount FROM pay"))["data"] == [{"amount": 7}]
    refused(sql_lab(bob, "SELECT amount FROM pay"), DENIED)
    refused(sql_lab(mallory, "SELECT 1"), "cannot act as `mallory`")

    dataset = accepted(alice("dataset/", database=database, schema="default", table_name="pay"))["id"]
    chart = {"datasource": {"id": dataset, "type": "table"}, "queries": [{"columns": ["amount"]}]}
    for is_cached in False, True:
        (result,) = accepted(alice("chart/data", **chart))["result"]
        assert result["data"] == [{"amount": 7}] and bool(result["is_cached"]) == is_cached, result
    refused(bob("chart/data", **chart), DENIED)


def nothing_runs_without_a_user():
    from superset import db
    from superset.models.core import Database

    fails(lambda: db.session.query(Database).one().get_df("SELECT current_user()"), "X-Libra-User")


with tempfile.TemporaryDirectory() as home:
    config = Path(home, "config.py")
    config.write_text(CONFIG)
    os.environ |= {"SUPERSET_HOME": home, "SUPERSET_SECRET_KEY": "not a secret", "SUPERSET_CONFIG_PATH": str(config)}
    from superset.app import create_app

    app = create_app()
    with app.app_context():
        install()
    each_user_has_their_own_privileges(app, sys.argv[1])
    with app.app_context():
        nothing_runs_without_a_user()
