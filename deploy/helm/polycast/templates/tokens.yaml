{{- if not .Values.insecure }}
{{- $name := include "polycast.name" . }}
{{- range list "seed" "node" }}
---
# The seeds fill this secret. It has no data here, so no upgrade or sync changes its token.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-{{ . }}-token
  namespace: {{ quote $.Release.Namespace }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-tokens
  namespace: {{ quote .Release.Namespace }}
rules:
  - { apiGroups: [''], resources: [secrets], resourceNames: [{{ $name }}-seed-token, {{ $name }}-node-token], verbs: [get, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-tokens
  namespace: {{ quote .Release.Namespace }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-tokens }
subjects:
  - { kind: ServiceAccount, name: {{ include "polycast.serviceAccount" (list . "seeds") | quote }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
