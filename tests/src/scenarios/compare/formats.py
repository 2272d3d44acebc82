"""Draws DDL and writes for tables of Delta Lake and Iceberg."""

from statements import PARTITION_COLUMNS, TYPES, Statements, Table, arguments
from steps import Step

FORMAT_OF = {"delta1": "delta", "delta2": "delta", "ice.{schema}.one": "iceberg", "ice.{schema}.two": "iceberg"}


def draw_statements(setup, rng, **options):
    """On an object store, half of the sequences have table formats in place of plain files."""
    return (FormatStatements if setup.store and rng.random() < 0.5 else Statements)(rng, **options)


class FormatStatements(Statements):
    is_format = True

    def __init__(self, rng, **options):
        super().__init__(rng, **options)
        self.table_names = rng.sample(sorted(FORMAT_OF), 2)
        # A name keeps its layout, so that views of it stay valid.
        self.partitions = {name: rng.choice(PARTITION_COLUMNS) for name in self.table_names}

    def write(self):
        weights = {self.create: 3}
        if self.tables:
            weights |= {self.insert: 6, self.insert_into: 1, self.write_to: 2, self.change_rows: 6, self.maintain: 3}
        return Step(self.rng.choices(list(weights), list(weights.values()))[0](), "write")

    def create(self):
        name = self.rng.choice(self.table_names)
        table = self.tables.setdefault(name, Table(name, FORMAT_OF[name], self.partitions[name], ""))
        if self.chance(0.25):
            partitions = f".partitionedBy({arguments(table.partitions)})" if table.partitions else ""
            return f'{self.sql(self.query(table.columns))}.writeTo("{name}").using("{table.format}"){partitions}.createOrReplace()'
        head = f"CREATE {self.maybe(0.6, 'OR REPLACE ')}TABLE {name}"
        clauses = f"USING {table.format}" + (f" PARTITIONED BY ({', '.join(table.partitions)})" if table.partitions else "")
        if self.chance(0.6):
            return self.sql(f"{head} {clauses} AS {self.query(table.columns)}")
        return self.sql(f"{head} ({', '.join(f'{it} {TYPES[it]}' for it in table.columns)}) {clauses}")

    def write_to(self):
        table = self.table()
        action = self.rng.choice(["append()", "overwritePartitions()", "overwrite(F.lit(True))"])
        return f'{self.sql(self.query(table.columns))}.writeTo("{table.name}").{action}'

    def change_rows(self):
        table, some = self.table(), f"id % 3 = {self.rng.randint(0, 2)}"
        merge = f"MERGE INTO {table.name} t USING ({self.query(table.columns)}) s ON t.id + 2 = s.id"
        texts = [
            f"UPDATE {table.name} SET v = concat(v, '+') WHERE {some}",
            f"DELETE FROM {table.name} WHERE {some}",
            f"DELETE FROM {table.name}",
            f"{merge} WHEN MATCHED THEN UPDATE SET v = s.v WHEN NOT MATCHED THEN INSERT *",
            f"{merge} WHEN MATCHED THEN DELETE WHEN NOT MATCHED BY SOURCE THEN UPDATE SET v = 'old'",
            f"BEGIN {self.insert_text()}; DELETE FROM {table.name} WHERE {some}; END",
        ]
        return self.sql(self.rng.choice(texts))

    def maintain(self):
        table = self.table()
        texts = {
            "delta": [
                "OPTIMIZE %s",
                "RESTORE TABLE %s TO VERSION AS OF 0",
                "ALTER TABLE %s SET TBLPROPERTIES ('delta.enableDeletionVectors' = 'true')",
                "ALTER TABLE %s SET TBLPROPERTIES ('delta.enableChangeDataFeed' = 'true')",
                "ALTER TABLE %s ADD CONSTRAINT small CHECK (id < 1000)",
            ],
            "iceberg": [
                "CALL ice.system.rewrite_data_files('%s')",
                "ALTER TABLE %s SET TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')",
                "ALTER TABLE %s WRITE ORDERED BY id",
                "TRUNCATE TABLE %s",
            ],
        }
        return self.sql(self.rng.choice(texts[table.format]) % table.name)
