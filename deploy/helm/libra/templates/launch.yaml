{{- if .Values.launch.enabled }}
{{- if not .Values.serviceAccount.create }}
{{- fail "launch.enabled: needs serviceAccount.create, because coordinators must be allowed to make pods" }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "libra.driverAccount" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
---
# Coordinators create the pod, the config map and the network policy of a server. Drivers and spark-submit need the rest.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "libra.driverAccount" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [pods, services, configmaps, persistentvolumeclaims]
    verbs: [create, get, list, watch, update, patch, delete, deletecollection]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [create, get, update, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "libra.driverAccount" . }}
  labels:
    {{- include "libra.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "libra.driverAccount" . }}
subjects:
  - {kind: ServiceAccount, name: {{ include "libra.driverAccount" . }}, namespace: {{ .Release.Namespace }}}
  - {kind: ServiceAccount, name: {{ include "libra.serviceAccountName" . }}, namespace: {{ .Release.Namespace }}}
{{- end }}
