"""Draws DDL and writes, in SQL and with the DataFrame writer.

It remembers the tables that it has created, so that most statements make sense. It does not know which of them have
failed. That does no harm, because errors are compared too.
"""

import dataclasses

from steps import Step, literal

TABLE_NAMES = ["t", "t", "u", "u", "Mixed", "_t", "`1`", "`select`"]
DIRECTORY_NAMES = ["a", "a", "b", "a/below", "day=1", "a b", "_hidden", "50%", "x,y#z", "10:00"]
PARTITION_VALUES = ["'A'", "NULL", "''", "'x/y'", "'a b'", "'a=b'", "'50%'", "'_temporary'", "'.'", "'x:y'"]
PARTITION_COLUMNS = [[], [], [], ["p"], ["p"], ["p"], ["p", "q"], ["_p"]]
FORMATS = ["parquet", "parquet", "parquet", "orc", "json", "csv"]
HIVE_FORMATS = ["PARQUET", "ORC", "TEXTFILE"]
MODES = ["append", "append", "overwrite", "overwrite", "overwrite", "error", "ignore"]
TYPES = {"id": "BIGINT", "v": "STRING", "w": "STRING", "p": "STRING", "_p": "STRING", "q": "INT"}


@dataclasses.dataclass
class Table:
    """A table, or a directory that is written by its path."""

    name: str
    format: str
    partitions: list
    # Where its files are, for a step.
    location: str
    data: list = dataclasses.field(default_factory=lambda: ["id", "v"])
    has_buckets: bool = False

    @property
    def columns(self):
        return self.data + self.partitions

    @property
    def is_hive(self):
        return self.format in HIVE_FORMATS

    @property
    def lists_partitions(self):
        return bool(self.partitions) and (self.has_path or self.is_hive)

    @property
    def has_path(self):
        """Whether its files can be read by their path."""
        return self.format in FORMATS


class Statements:
    """One sequence. `user` is the name of the session in the steps that are drawn next."""

    is_format = False

    def __init__(self, rng, *, may_fail=True, may_read=True, may_run_code=True):
        self.rng = rng
        self.may_fail, self.may_read, self.may_run_code = may_fail, may_read, may_run_code
        self.user = "spark"
        self.tables, self.directories = {}, {}
        self.last_id = 0
        self.values = ["'a'", "'b'", *rng.sample(PARTITION_VALUES, 2)]
        self.table_names = sorted(set(rng.sample(TABLE_NAMES, 3)))
        self.directory_names = sorted(set(rng.sample(DIRECTORY_NAMES, 3)))

    def chance(self, share):
        return self.rng.random() < share

    def maybe(self, share, text):
        return text if self.chance(share) else ""

    def sql(self, text):
        return f"{self.user}.sql({literal(text)})"

    def write(self):
        """A step that changes files or the catalog."""
        weights = {self.create: 3 if self.tables else 30, self.save_as_table: 4, self.save: 4, self.insert_directory: 1}
        if self.tables:
            weights |= {self.insert: 14, self.insert_into: 3, self.other_write: 3, self.alter: 4}
        if any(table.partitions for table in self.tables.values()):
            weights[self.alter_partition] = 3
        return Step(self.rng.choices(list(weights), list(weights.values()))[0](), "write")

    def table(self):
        """A table that probably exists."""
        return self.rng.choice(list(self.tables.values()))

    def directory(self):
        return "{directory}/" + self.rng.choice(self.directory_names)

    def new_table(self, formats):
        free = [name for name in self.table_names if name not in self.tables]
        name = self.rng.choice(free if free and self.chance(0.8) else self.table_names)
        location = self.directory() if self.chance(0.3) else default_location(name)
        table = Table(name, self.rng.choice(formats), self.rng.choice(PARTITION_COLUMNS), location)
        table.has_buckets = self.chance(0.15)
        return table

    def query(self, columns):
        """A query with these columns. Its rows come in the same order each time, so that files have the same size."""
        if self.may_read and self.tables and self.chance(0.12):
            table = self.table()
            by_path = table.has_path and table.format != "csv" and self.chance(0.3)
            source = f"{table.format}.`{table.location}`" if by_path else table.name
            source = f"(SELECT id + 1000 AS id FROM {source} ORDER BY id LIMIT 8)"
        else:
            first, self.last_id = self.last_id + 1, self.last_id + self.rng.choice([0, 1, 3, 3, 4, 6])
            source = f"range({first}, {self.last_id + 1}, 1, {self.rng.choice([1, 1, 2, 3])})"
        values = self.rng.sample(self.values, self.rng.choice([1, 2, 2]))
        text = f"string({values[0]})" if len(values) == 1 else f"if(id % 2 = 0, {values[0]}, {values[1]})"
        expressions = {"id": self.id(), "v": "concat('v', id)", "w": "'w'", "p": text, "_p": text, "q": "int(id % 2)"}
        return f"SELECT {', '.join(f'{expressions[name]} AS {name}' for name in columns)} FROM {source}"

    def id(self):
        fail = f"if(id = {self.last_id}%s, raise_error('task fails'), id)"
        if self.may_fail and self.chance(0.06):
            return fail % ""
        if self.may_fail and self.may_run_code and self.chance(0.05):
            # `setProperty` returns the value before, so only the first attempt of the task fails.
            return fail % f" AND reflect('java.lang.System', 'setProperty', '{{schema}}.{self.last_id}', 'x') = 'null'"
        return "id"

    def create(self):
        table = self.new_table(FORMATS + HIVE_FORMATS)
        head = f"CREATE TABLE {self.maybe(0.15, 'IF NOT EXISTS ')}{table.name}"
        location = f" LOCATION '{table.location}'" if table.location != default_location(table.name) else ""
        if self.tables and self.chance(0.08):
            model = self.table()
            self.tables.setdefault(table.name, dataclasses.replace(model, name=table.name, location=table.location))
            return self.sql(f"{head} LIKE {model.name}{location}")
        clauses = f"STORED AS {table.format}" if table.is_hive else f"USING {table.format}"
        clauses += f" PARTITIONED BY ({', '.join(table.partitions)})" if table.partitions else ""
        clauses += " CLUSTERED BY (id) INTO 2 BUCKETS" if table.has_buckets else ""
        if self.chance(0.6):
            text = f"{head} {clauses}{location} AS {self.query(table.columns)}"
        else:
            text = f"{head} ({', '.join(f'{name} {TYPES[name]}' for name in table.columns)}) {clauses}{location}"
        self.tables.setdefault(table.name, table)
        return self.sql(text)

    def value(self, column):
        return self.rng.choice(["0", "1"] if column == "q" else self.values)

    def partition(self, table, least=1):
        """The values of the first partition columns."""
        columns = table.partitions[: self.rng.randint(min(least, len(table.partitions)), len(table.partitions))]
        return {name: self.value(name) for name in columns}

    def insert_head(self, table):
        """The beginning of an INSERT, and the columns that its query must have."""
        overwrites, static = self.chance(0.55), self.partition(table, 0)
        head = f"INSERT {'OVERWRITE' if overwrites else 'INTO'} {table.name}"
        if static:
            # Spark finds a partition column in any case.
            spell = str.upper if self.chance(0.1) else str
            parts = [f"{spell(name)} = {static[name]}" if name in static else name for name in table.partitions]
            head += f" PARTITION ({', '.join(parts)})"
            head += self.maybe(0.15, " IF NOT EXISTS") if overwrites and len(static) == len(parts) else ""
        return head, [name for name in table.columns if name not in static]

    def insert_text(self):
        head, columns = self.insert_head(self.table())
        if self.chance(0.08):
            return f"WITH source AS ({self.query(columns)}) {head} SELECT * FROM source"
        if self.chance(0.08) and "IF NOT" not in head:
            return f"{head} BY NAME {self.query(columns[::-1])}"
        return f"{head} {self.query(columns)}"

    def insert(self):
        return self.sql(self.insert_text()) + self.maybe(0.1, ".columns")

    def other_write(self):
        kind = self.rng.choice(["several", "script", "immediate", "load", "writeTo"])
        if kind == "several":
            targets = self.rng.sample(list(self.tables.values()), min(2, len(self.tables)))
            parts = [f"{head} SELECT {', '.join(columns)}" for head, columns in map(self.insert_head, targets)]
            return self.sql(f"FROM ({self.query(list(TYPES))}) {' '.join(parts)}")
        if kind == "script":
            return self.sql(f"BEGIN {self.insert_text()}; {self.insert_text()}; END")
        if kind == "immediate":
            return self.sql(f'EXECUTE IMMEDIATE "{self.insert_text()}"')
        if kind == "load":
            table = self.rng.choice([it for it in self.tables.values() if it.is_hive] or [self.table()])
            directory = f"{{directory}}/load{self.last_id}"
            target = f"{self.maybe(0.5, 'OVERWRITE ')}INTO TABLE {table.name}{spec(self.partition(table, 2))}"
            stored = table.format if table.is_hive else "PARQUET"
            files = self.sql(f"INSERT OVERWRITE DIRECTORY '{directory}' STORED AS {stored} {self.query(table.data)}")
            load = self.sql(f"LOAD DATA {self.maybe(0.5, 'LOCAL ')}INPATH '{directory}/part*' {target}")
            return f"{files}, {load}"
        table = self.new_table(FORMATS)
        partitions = f".partitionedBy({arguments(table.partitions)})" if table.partitions else ""
        table.location, table.has_buckets = default_location(table.name), False
        rows = self.sql(self.query(table.columns))
        self.tables.setdefault(table.name, table)
        return f'{rows}.writeTo("{table.name}").using("{table.format}"){partitions}.create()'

    def insert_directory(self):
        stored = self.rng.choice([f"USING {it}" for it in FORMATS] + [f"STORED AS {it}" for it in HIVE_FORMATS])
        return self.sql(f"INSERT OVERWRITE DIRECTORY '{self.target().location}' {stored} {self.query(['id', 'v'])}")

    def writer(self, table, mode, *, names_layout=True):
        text = f'{self.sql(self.query(table.columns))}.write.mode("{mode}")'
        if names_layout:
            text += '.format("hive")' if table.is_hive else f'.format("{table.format}")'
            text += f'.option("fileFormat", "{table.format}")' if table.is_hive else ""
            text += f".partitionBy({arguments(table.partitions)})" if table.partitions else ""
        text += self.maybe(0.4, '.option("partitionOverwriteMode", "dynamic")') if table.partitions else ""
        return text + self.maybe(0.1, '.option("maxRecordsPerFile", 1)')

    def insert_into(self):
        table = self.table()
        writer = self.writer(table, self.rng.choice(["append", "overwrite"]), names_layout=False)
        return f'{writer}.insertInto("{table.name}")'

    def save_as_table(self):
        mode = self.rng.choice(MODES)
        table = self.new_table([*FORMATS, "PARQUET"])
        if self.tables and mode != "error" and self.chance(0.6):
            table = self.table() if mode == "append" else dataclasses.replace(table, name=self.table().name)
            table.location = default_location(table.name) if "{tables}" in table.location else table.location
        text = self.writer(table, mode) + ('.bucketBy(2, "id")' if table.has_buckets else "")
        text += f'.option("path", {literal(table.location)})' if table.location != default_location(table.name) else ""
        if mode == "overwrite" or table.name not in self.tables:
            self.tables[table.name] = table
        return f'{text}.saveAsTable("{table.name}")'

    def target(self):
        """A directory to write by its path. It can be that of a table, or of one of its partitions."""
        tables = [it for it in self.tables.values() if not it.is_hive and not it.has_buckets]
        if tables and self.chance(0.3):
            table = self.rng.choice(tables)
            if table.partitions and self.chance(0.5):
                below = f"{table.location}/{table.partitions[0]}=a"
                return dataclasses.replace(table, location=below, partitions=table.partitions[1:])
            return table
        directory = self.directory()
        new = Table("", self.rng.choice(FORMATS), self.rng.choice(PARTITION_COLUMNS), directory)
        return self.directories.setdefault(directory, new)

    def save(self):
        target = self.target()
        return f"{self.writer(target, self.rng.choice(MODES))}.save({literal(target.location)})"

    def alter(self):
        table = self.table()
        kind = self.rng.choice(["drop", "drop", "truncate", "truncate", "rename", "column", "location", "other"])
        if kind == "drop":
            del self.tables[table.name]
            return self.sql(f"DROP TABLE {self.maybe(0.3, 'IF EXISTS ')}{table.name}{self.maybe(0.2, ' PURGE')}")
        if kind == "truncate":
            return self.sql(f"TRUNCATE TABLE {table.name}{spec(self.partition(table, 0))}")
        if kind == "rename":
            old, new = table.name, self.new_table(FORMATS).name
            if new not in self.tables:
                location = default_location(new) if table.location == default_location(old) else table.location
                self.tables[new] = dataclasses.replace(self.tables.pop(old), name=new, location=location)
            return self.sql(f"ALTER TABLE {old} RENAME TO {new}")
        if kind == "column":
            table.data = ["id", "v", "w"]
            return self.sql(f"ALTER TABLE {table.name} ADD COLUMNS (w STRING)")
        if kind == "location":
            table.location = self.directory()
            return self.sql(f"ALTER TABLE {table.name} SET LOCATION '{table.location}'")
        texts = ["ANALYZE TABLE %s COMPUTE STATISTICS", "ALTER TABLE %s SET TBLPROPERTIES ('k' = 'v')", "REFRESH TABLE %s"]
        return self.sql(self.rng.choice(texts) % table.name)

    def alter_partition(self):
        table = self.rng.choice([it for it in self.tables.values() if it.partitions])
        one, other = (spec(self.partition(table, 2)) for _ in range(2))
        texts = [
            f"ALTER TABLE {table.name} ADD IF NOT EXISTS{one}",
            f"ALTER TABLE {table.name} ADD IF NOT EXISTS{one} LOCATION '{self.directory()}'",
            f"ALTER TABLE {table.name} DROP IF EXISTS{spec(self.partition(table))}",
            f"ALTER TABLE {table.name}{one} RENAME TO{other}",
            f"ALTER TABLE {table.name}{one} SET LOCATION '{self.directory()}'",
            f"MSCK REPAIR TABLE {table.name}{self.maybe(0.5, ' SYNC PARTITIONS')}",
        ]
        return self.sql(self.rng.choice(texts))


def default_location(table):
    """The directory of a managed table."""
    return "{tables}/" + table.strip("`").lower()


def spec(values):
    return f" PARTITION ({', '.join(f'{name} = {value}' for name, value in values.items())})" if values else ""


def arguments(names):
    return ", ".join(f'"{name}"' for name in names)
