apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "polycast.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
data:
  {{- range list "agents" "seeds" }}
  {{ . }}.yaml: |
    {{- include "polycast.config" (list $ .) | nindent 4 }}
  {{- end }}
