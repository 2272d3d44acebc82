"""Prints what Airflow's hook gets for each statement of a file, in lines of a name, a tab and a value."""

import re
import sys
from pathlib import Path

from airflow.providers.apache.hive.hooks.hive import HiveServer2Hook
from pyhive.exc import OperationalError

hook = HiveServer2Hook()
for sql in Path(sys.argv[1]).read_text().split(";\n")[:-1]:
    try:
        answer = hook.get_records(sql, parameters={}) if sql.startswith("SELECT") else hook.run(sql)
    except OperationalError as error:
        answer = re.findall(r"\[[A-Z_.]+\]", str(error))[:1]
    print(f"{sql}\t{answer}")
