{{- if and (.Values.nodes).forgetDeleted (gt (int .Values.seeds.replicas) 0) }}
{{- $name := printf "%s:%s-seeds" .Release.Namespace (include "polycast.name" .) -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $name }}
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $name }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ include "polycast.serviceAccount" (list . "seeds") | quote }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
