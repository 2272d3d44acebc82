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
