# Sessions with Spark servers of their own, which share tables on a volume.
launch:
  enabled: true
metastore:
  enabled: true
  warehouse: {claim: tables}
config:
  libra:
    session:
      mode: ISOLATED
