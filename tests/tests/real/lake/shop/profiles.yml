# The session is that of SPARK_REMOTE.
shop:
  target: test
  outputs:
    test: {type: spark, method: session, host: none, schema: "{{ env_var('SCHEMA') }}", threads: 4}
