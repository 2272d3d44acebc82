# Names of the single coordinators: also before they are ready, for they have to find each other to
# become it.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "libra.peersService" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "libra.selector" . | nindent 4 }}
  ports:
    - {name: grpc, port: 9090, targetPort: grpc, appProtocol: {{ include "libra.grpcProtocol" . | quote }}}
    - {name: http, port: 8080, targetPort: http}
---
# For clients: those that serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "libra.fullname" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
    app.kubernetes.io/component: clients
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "libra.selector" . | nindent 4 }}
  ports:
    - name: http
      port: {{ .Values.service.port }}
      targetPort: http
      appProtocol: {{ include "libra.scheme" . }}
      {{- with .Values.service.nodePort }}
      nodePort: {{ . }}
      {{- end }}
    # PySpark, JDBC, ADBC and dbt. A client whose coordinator has died connects again, to another one.
    - name: connect
      port: {{ .Values.service.connectPort }}
      targetPort: connect
      appProtocol: {{ include "libra.grpcProtocol" . }}
    # ADBC, JDBC and all that speaks Arrow Flight SQL.
    - name: flight
      port: {{ .Values.service.flightPort }}
      targetPort: flight
      appProtocol: {{ include "libra.grpcProtocol" . }}
    # Airflow, dbt and other clients of Apache Livy.
    - {name: livy, port: 8998, targetPort: livy, appProtocol: {{ include "libra.scheme" . | quote }}}
    # beeline, Hive JDBC, PyHive and other clients of HiveServer2.
    - {name: thrift, port: 10000, targetPort: thrift}
