{{- range list "agents" "seeds" }}
{{- $ports := include "polycast.ports" (list $ .) | fromYaml }}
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
  publishNotReadyAddresses: true
  selector:
    {{- include "polycast.selector" (list $ .) | nindent 4 }}
  ports:
    - name: metrics
      port: {{ $ports.metrics }}
---
# Pods join at this service's address. It leads to one of them, which reports all the others.
# Its name does not begin with polycast, because an agent takes variables that do for options.
apiVersion: v1
kind: Service
metadata:
  name: join-{{ include "polycast.name" $ }}-{{ . }}
  namespace: {{ quote $.Release.Namespace }}
spec:
  # The members of a new cluster look for each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "polycast.selector" (list $ .) | nindent 4 }}
  ports:
    - name: gossip
      port: {{ $ports.gossip }}
    {{- if and (not $.Values.insecure) (eq . "seeds") }}
    - name: swarm
      port: {{ $ports.swarm }}
    {{- end }}
{{- end }}
