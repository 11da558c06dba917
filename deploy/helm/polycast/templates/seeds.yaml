{{- $seeds := list . "seeds" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "polycast.name" . }}-seeds
  namespace: {{ quote .Release.Namespace }}
spec:
  replicas: {{ int .Values.seeds.replicas }}
  serviceName: {{ include "polycast.name" . }}-seeds
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "polycast.selector" $seeds | nindent 6 }}
  template:
    metadata:
      {{- include "polycast.podMetadata" $seeds | nindent 6 }}
    spec:
      # Seeds are on the pod network: on the node's own network its agent has the ports.
      {{- include "polycast.podSpec" $seeds | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "polycast.selector" $seeds | nindent 20 }}
      {{- if .Values.secured }}
      initContainers:
        {{- include "polycast.joinContainer" $seeds | nindent 8 }}
      {{- end }}
      containers:
        {{- include "polycast.agentContainer" $seeds | nindent 8 }}
      volumes:
        {{- include "polycast.volumes" $seeds | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.seeds.storageClassName }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.seeds.storage }}
