# No fixed Spark server: Libra launches shared servers with the load.
launch:
  enabled: true
  pythonSandbox: true
  serverGroups:
    default:
      min: 0
      max: 3
      idle-minutes: 10
      config:
        spark.executor.instances: 2
    # For the pools that name it. Dashboards cannot wait for a start, so one server always runs.
    bi:
      min: 1
      max: 4
      spare: 1
      max-age-hours: 12
      slots: 20
      config:
        spark.executor.instances: 4
        spark.executor.memory: 8g
metastore:
  enabled: true
  warehouse:
    claim: tables
config:
  libra:
    session:
      mode: SHARED
