# One target for each protocol that dbt can use with Libra. Select another one with --target.
shop:
  target: connect
  outputs:
    # Spark Connect. The address, the pool and the token are in the variable SPARK_REMOTE.
    connect:
      type: spark
      method: session
      host: unused
      schema: "{{ env_var('SHOP_SCHEMA', 'shop') }}"
      threads: 4
    # HiveServer2's protocol. Needs the package dbt-spark[PyHive].
    thrift:
      type: spark
      method: thrift
      host: "{{ env_var('THRIFT_HOST', 'localhost') }}"
      port: "{{ env_var('THRIFT_PORT', '10000') | as_number }}"
      auth: LDAP  # sends a user and a password; the password of the user `token` is a token
      user: "{{ env_var('THRIFT_USER', 'token') }}"
      password: "{{ env_var('LIBRA_TOKEN', 'none') }}"
      schema: "{{ env_var('SHOP_SCHEMA', 'shop') }}"
      threads: 4
      query_retries: 0  # a retry of dbt would be a new statement, and could write twice
    # Livy's API. Needs the package dbt-fabricspark, which cannot send a token.
    livy:
      type: fabricspark
      method: livy
      livy_mode: local
      livy_url: "{{ env_var('LIVY_URL', 'http://localhost:8998') }}"
      lakehouse: "{{ env_var('SHOP_SCHEMA', 'shop') }}"
      schema: "{{ env_var('SHOP_SCHEMA', 'shop') }}"
      spark_config: {name: shop}
      threads: 2
      poll_wait: 1
