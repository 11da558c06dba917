{{- range list "agents" "seeds" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "polycast.name" $ }}-{{ . }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "polycast.selector" (list $ .) | nindent 4 }}
spec:
  clusterIP: None
  # The members of a new cluster look for each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "polycast.selector" (list $ .) | nindent 4 }}
  ports:
    - name: metrics
      port: {{ int $.Values.metricsPort }}
{{- end }}
