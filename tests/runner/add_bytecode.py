"""Adds bytecode to the `pyspark.zip` of a Spark that was installed for tests.

Python keeps no bytecode for a ZIP file, so each Python worker would compile PySpark for about three seconds. On a busy
machine that exceeds the ten seconds in which a worker must connect to Spark, which no setting changes.
"""

import importlib.util
import marshal
import shutil
import sys
import tempfile
import zipfile
from pathlib import Path

# The header of PEP 552 for bytecode that is used without a look at its source.
HEADER = importlib.util.MAGIC_NUMBER + (1).to_bytes(4, "little") + bytes(8)

archive = Path(sys.argv[1], "python/lib/pyspark.zip")
with zipfile.ZipFile(archive) as original:
    if "pyspark/__init__.pyc" in original.namelist():
        sys.exit()
    # Other stages may be reading the archive, so it is replaced in one step.
    with tempfile.TemporaryDirectory(dir=archive.parent) as directory:
        copy = shutil.copy(archive, directory)
        with zipfile.ZipFile(copy, "a") as extended:
            for name in original.namelist():
                if name.endswith(".py") and "/tests/" not in name:
                    code = compile(original.read(name), f"{archive}/{name}", "exec")
                    extended.writestr(f"{name}c", HEADER + marshal.dumps(code))
        Path(copy).replace(archive)
