{{- if or .Values.serviceAccountAnnotations (not .Values.serviceAccountName) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "polycast.serviceAccount" (list . "seeds") | quote }}
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ toJson (.Values.serviceAccountAnnotations | default dict) }}
{{- end }}
