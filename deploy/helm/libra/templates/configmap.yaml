{{- if and .Values.launch.serverGroups (not .Values.launch.enabled) }}
{{- fail "launch.serverGroups: needs launch.enabled, because coordinators launch these servers" }}
{{- end }}
{{- if and .Values.launch.pythonSandbox (not .Values.launch.enabled) }}
{{- fail "launch.pythonSandbox: needs launch.enabled; give your own servers spark.libra.python.sandbox=true instead" }}
{{- end }}
{{- if and (hasKey (.Values.launch.serverGroups | default dict) "default") (or .Values.spark.remote .Values.spark.remoteSecret.name) }}
{{- fail "launch.serverGroups.default takes the place of spark.remote: leave out one, or give the server group another name" }}
{{- end }}
{{- if not (or .Values.spark.remote .Values.spark.remoteSecret.name .Values.launch.enabled) }}
{{- fail "spark.remote: at least one Spark Connect server, such as [\"sc://spark-connect:15002\"], or spark.remoteSecret.name" }}
{{- end }}
{{- if and .Values.launch.sharedDirectoryClaim (not .Values.launch.enabled) }}
{{- fail "launch.sharedDirectoryClaim: needs launch.enabled; give your own servers spark.libra.sharedDirectory instead" }}
{{- end }}
{{- with .Values.catalog }}
{{- $isUser := eq .identity "user" }}
{{- if and (not .url) (or $isUser .credentialSecret .issuerSecret .config) }}
{{- fail "catalog.url: the other values of catalog need it, such as https://nessie.example/iceberg" }}
{{- end }}
{{- if eq $isUser (empty .issuerSecret) }}
{{- fail "catalog.issuerSecret and catalog.identity=user need each other" }}
{{- end }}
{{- if and .credentialSecret $isUser }}
{{- fail "catalog.credentialSecret: leave it out, because catalog.identity=user has no service account" }}
{{- end }}
{{- if and .credentialSecret (not $.Values.launch.enabled) }}
{{- fail "catalog.credentialSecret: needs launch.enabled; give your own servers the credential instead" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "libra.fullname" . }}-config
  labels:
    {{- include "libra.labels" . | nindent 4 }}
data:
  application.yml: |
    {{- include "libra.config" . | nindent 4 }}
  {{- with .Values.allocations }}
  fairscheduler.xml: |
    {{- . | nindent 4 }}
  {{- end }}
