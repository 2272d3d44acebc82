# The session is that of SPARK_REMOTE.
shop:
  target: test
  outputs:
    test: {type: spark, method: session, host: none, schema: "{{ env_var('SCHEMA') }}", threads: 4}
    # Also for Spark's Thrift Server, which has neither Delta nor grants.
    thrift:
      type: spark
      method: thrift
      host: 127.0.0.1
      port: "{{ env_var('PORT') | as_number }}"
      auth: LDAP
      user: alice
      password: alice-password
      schema: shop
      threads: 4
