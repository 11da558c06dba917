{{/* `helm upgrade --reuse-values` passes on the defaults of the earlier chart. So newer values may be missing. */}}

{{/* Short enough for the longest suffix, and for the hash that a StatefulSet adds to its name in a label. */}}
{{- define "polycast.name" -}}
{{ .Release.Name | trunc 45 | trimSuffix "-" }}
{{- end }}

{{/* A digest has a colon, which a tag cannot have. `TAG@DIGEST` follows a colon, as a tag does. */}}
{{- define "polycast.image" -}}
{{- $version := .Values.image.tag | default .Chart.AppVersion | toString | trimPrefix "@" -}}
{{ required "Set image.repository to where you have pushed the image of Polycast." .Values.image.repository }}{{ regexMatch "^[^@]+:" $version | ternary "@" ":" }}{{ $version }}
{{- end }}

{{- define "polycast.restricted" -}}
readOnlyRootFilesystem: true
allowPrivilegeEscalation: false
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "polycast.pullSecrets" -}}
{{- with .Values.image.pullSecrets -}}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The templates below take a list: the root context, then "agents" or "seeds". */}}

{{/* Empty for the namespace's default account. Seeds never have that one, because their rights would reach every other pod that has it. */}}
{{- define "polycast.serviceAccount" -}}
{{- $ := first . }}
{{- if $.Values.serviceAccountName }}{{ $.Values.serviceAccountName }}
{{- else if $.Values.serviceAccountAnnotations }}{{ include "polycast.name" $ }}
{{- else if eq (last .) "seeds" }}{{ include "polycast.name" $ }}-seeds
{{- end }}
{{- end }}

{{- define "polycast.tokenSecret" -}}
{{ include "polycast.name" (first .) }}-{{ ternary "node" "seed" (eq (last .) "agents") }}-token
{{- end }}

{{- define "polycast.selector" -}}
app.kubernetes.io/name: polycast
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* The agent's configuration file. Later maps win. */}}
{{- define "polycast.config" -}}
{{- $ := first . }}
{{- $ports := $.Values.ports | default dict }}
{{- $config := dict "drain-timeout" (printf "%ds" (int $.Values.drainSeconds)) "mirror" (printf "127.0.0.1:%d" (int ($ports.mirror | default 5001))) }}
{{- range $name, $port := omit $ports "mirror" }}
{{- $_ := set $config (printf "%s-port" $name) (int $port) }}
{{- end }}
{{- if $.Values.insecure }}
{{- $config = merge $config (dict "insecure" true "gossip-key-file" "/etc/polycast-secret/key") }}
{{- end }}
{{- if eq (last .) "seeds" }}
{{- /* Pod networks carry no multicast, and no engine asks a seed for images. */}}
{{- $config = mergeOverwrite $config (dict "seed" true "quota" "80%" "discovery" "false" "multicast" "false" "mirror" "off") }}
{{- else }}
{{- /* kubelet removes images when a disk is 85 % full, whoever has filled it. */}}
{{- $config = merge $config (dict "quota" "10%" "keep-free" "25%") }}
{{- with $.Values.agents.destRoots }}
{{- $_ := set $config "dest-roots" . }}
{{- end }}
{{- end }}
{{- mergeOverwrite $config (deepCopy $.Values.config) (deepCopy ((get $.Values (last .)).config | default dict)) | toYaml }}
{{- end }}

{{/* The effective ports, as YAML. `config` may have moved them. */}}
{{- define "polycast.ports" -}}
{{- $config := include "polycast.config" . | fromYaml -}}
gossip: {{ get $config "gossip-port" | default 7946 | int }}
swarm: {{ get $config "swarm-port" | default 7947 | int }}
metrics: {{ get $config "metrics-bind" | regexFind "[0-9]+$" | default (first .).Values.metricsPort | int }}
{{- end }}

{{- define "polycast.api" -}}
http://127.0.0.1:{{ get (include "polycast.config" . | fromYaml) "http-port" | default 7948 | int }}
{{- end }}

{{/*
The address of the service that leads to one of the pods, for a shell. kubelet puts it into a variable, so it needs no name server.
The third item of the list is "gossip" or "swarm". The brackets suit both families of addresses.
*/}}
{{- define "polycast.joinAddress" -}}
{{- $service := printf "join-%s-%s" (include "polycast.name" (first .)) (index . 1) -}}
[${ {{- $service | upper | replace "-" "_" }}_SERVICE_HOST:?}]:{{ get (include "polycast.ports" (initial .) | fromYaml) (last .) }}
{{- end }}

{{- define "polycast.podMetadata" -}}
{{- $ := first . -}}
labels:
  {{- merge (include "polycast.selector" . | fromYaml) $.Values.podLabels | toYaml | nindent 2 }}
annotations:
  {{- /* A changed configuration replaces the pods. */}}
  {{- merge (dict "checksum/config" (include "polycast.config" . | sha256sum) "kubectl.kubernetes.io/default-container" "agent") $.Values.podAnnotations | toYaml | nindent 2 }}
{{- end }}

{{- define "polycast.podSpec" -}}
{{- $ := first . }}
{{- $own := get $.Values (last .) -}}
automountServiceAccountToken: false
{{- with include "polycast.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
enableServiceLinks: true
{{- /* The cluster's name server is a pod, whose own image may come through the mirror. A release from before this value keeps using it. */}}
{{- $dns := toString $.Values.clusterDns }}
{{- if or (eq $dns "false") (and (eq $dns "auto") (not (regexMatch "\\.svc\\b" (include "polycast.config" .)))) }}
dnsPolicy: Default
{{- else }}
dnsPolicy: {{ ternary "ClusterFirstWithHostNet" "ClusterFirst" (eq (last .) "agents") }}
{{- end }}
terminationGracePeriodSeconds: {{ add $.Values.drainSeconds 30 }}
nodeSelector: {{ toJson $own.nodeSelector }}
{{- $tolerations := $own.tolerations | default list }}
{{- with ($.Values.nodes).startupTaint }}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists") }}
{{- end }}
tolerations: {{ toJson $tolerations }}
{{ include "polycast.pullSecrets" $ }}
{{- end }}

{{/* The fields that the agent's container shares with the one that joins the cluster before it. They end with the mounts. */}}
{{- define "polycast.container" -}}
{{- $ := first . }}
{{- $isAgent := eq (last .) "agents" -}}
image: {{ include "polycast.image" $ | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
resources: {{ toJson (get $.Values (last .)).resources }}
env:
  - name: POLYCAST_CONFIG
    value: /etc/polycast-config/{{ last . }}.yaml
  # `polycast image send` would use /var/tmp, which is read-only here.
  - name: TMPDIR
    value: /tmp
  - name: POLYCAST_NAME
    valueFrom:
      fieldRef:
        fieldPath: {{ ternary "spec.nodeName" "metadata.name" $isAgent }}
  - name: POLYCAST_ADVERTISE
    valueFrom:
      fieldRef:
        fieldPath: {{ ternary "status.hostIP" "status.podIP" $isAgent }}
{{- with $.Values.envSecret }}
envFrom:
  - secretRef:
      name: {{ quote . }}
{{- end }}
securityContext:
  {{- include "polycast.restricted" . | nindent 2 }}
  capabilities:
    drop: [ALL]
    # These let deliveries keep and set the owners and modes of files. The last is for the mirror's port.
    add: [CHOWN, DAC_OVERRIDE, FOWNER, FSETID, NET_BIND_SERVICE]
  {{- if $isAgent }}
  # SELinux lets no other type of container write a directory of the node.
  seLinuxOptions:
    level: s0
    type: spc_t
  {{- end }}
volumeMounts:
  - name: data
    mountPath: /var/lib/polycast
  - name: tmp
    mountPath: /tmp
  - name: config
    mountPath: /etc/polycast-config
    readOnly: true
  {{- if $.Values.insecure }}
  - name: secret
    mountPath: /etc/polycast-secret
    readOnly: true
  {{- end }}
  {{- if $isAgent }}
  {{- range $index, $path := $.Values.agents.destRoots }}
  - name: dest-{{ $index }}
    mountPath: {{ quote $path }}
  {{- end }}
  {{- end }}
  {{- $isSetUp := and $isAgent (eq (include "polycast.engines" $) "setup") }}
  {{- if $isSetUp }}
  - name: engine-settings
    mountPath: /etc/polycast/engines
    readOnly: true
  {{- end }}
  {{- if $.Values.nodeAuthorities }}
  - name: authorities
    mountPath: /etc/ssl/cert.pem
    readOnly: true
  {{- else if $isSetUp }}
  - name: copied-authorities
    mountPath: /etc/ssl/certs
    readOnly: true
  {{- end }}
  {{- range $.Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- define "polycast.agentContainer" -}}
{{- $ := first . }}
{{- $config := include "polycast.config" . | fromYaml }}
{{- $ports := include "polycast.ports" . | fromYaml }}
{{- $join := list (include "polycast.joinAddress" (list $ "agents" "gossip")) }}
{{- if gt (int $.Values.seeds.replicas) 0 }}
{{- $join = prepend $join (include "polycast.joinAddress" (list $ "seeds" "gossip")) }}
{{- end }}
{{- $members := printf "?members=%d&seeds=%d" ($.Values.readyMembers | default 2 | int) (min 1 (int $.Values.seeds.replicas)) -}}
- name: agent
  command:
    - sh
    - -ec
    - |
      case $POLYCAST_ADVERTISE in *:*) any=:: ;; *) any=0.0.0.0 ;; esac
      {{- /* A variable overrides the configuration file, and envSecret overrides both. */}}
      {{- range $option, $value := dict "bind" "$any" "metrics-bind" (printf "[$any]:%d" (int $ports.metrics)) "join" (join "," $join) }}
      {{- if not (hasKey $config $option) }}
      {{- $variable := printf "POLYCAST_%s" ($option | upper | replace "-" "_") }}
      export {{ $variable }}="${ {{- $variable }}:-{{ $value }}}"
      {{- end }}
      {{- end }}
      exec polycast agent
  {{- include "polycast.container" . | nindent 2 }}
  ports:
    - name: metrics
      containerPort: {{ $ports.metrics }}
    {{- range list "gossip TCP gossip" "gossip-udp UDP gossip" "swarm TCP swarm" }}
    {{- $words := splitList " " . }}
    {{- with get $ports (last $words) }}
    - name: {{ first $words }}
      protocol: {{ index $words 1 }}
      containerPort: {{ . }}
    {{- end }}
    {{- end }}
  readinessProbe:
    httpGet:
      port: metrics
      path: /readyz{{ $members }}
    periodSeconds: 2
    timeoutSeconds: 10
  # A start may take ten minutes on a slow disk.
  startupProbe:
    httpGet:
      port: metrics
      path: /healthz
    periodSeconds: 2
    failureThreshold: 300
  # A hung agent holds its node's pulls until it is killed, which takes 50 s at most.
  livenessProbe:
    httpGet:
      port: metrics
      path: /healthz
    periodSeconds: 8
    timeoutSeconds: 8
    failureThreshold: 5
    terminationGracePeriodSeconds: 2
{{- end }}

{{/*
Makes the pod a member of the secured cluster. Only this container has the join token, because orders can read the agent's files.

A seed creates a cluster only while there is no token: with a lost volume it joins the other seeds instead. The first seed may create one,
and so may a seed of an unsecured cluster, because an upgrade replaces the last seed first. Any other seed waits, since it may have been
added to seeds that have a cluster and are still starting.

A node's directory may be that of an earlier installation, so an agent always waits for the token and shows it. A pod that has a
certificate starts even if that fails, because the seeds may be down.
*/}}
{{- define "polycast.joinContainer" -}}
{{- $ := first . }}
{{- $name := include "polycast.name" $ }}
{{- $isSeed := eq (last .) "seeds" }}
{{- $secret := include "polycast.tokenSecret" . -}}
- name: join
  command:
    - sh
    - -ec
    - |
      seed="{{ include "polycast.joinAddress" (list $ "seeds" "swarm") }}"
      # Each connection goes to a random seed, which may not be running.
      seeds=$seed,$seed,$seed,$seed
      seeds=$seeds,$seeds,$seeds,$seeds
      certificate=/var/lib/polycast/trust/node.pem
      while :; do
        token=/etc/polycast-secret/token
        {{- if $isSeed }}
        [ -s $token ] || token=/etc/polycast-secret/earlier-token
        {{- end }}
        if [ ! -s $token ]; then
          {{- if $isSeed }}
          claim="polycast kubernetes claim-founding {{ $secret }} $POLYCAST_NAME"
          # The claim keeps a seed with an empty volume from creating a second cluster. It is not needed for a start.
          if [ -e $certificate ]; then $claim || :; exit 0; fi
          if [ "$POLYCAST_NAME" = {{ $name }}-seeds-0 ] || [ -d /var/lib/polycast/gossip ]; then
            # The output has a token, which does not belong in a log.
            if $claim; then exec polycast init --address "$seed" > /dev/null; fi
          else
            echo 'If {{ $name }}-seeds-0 still runs unsecured, delete that pod.'
          fi
          {{- end }}
          echo 'waiting for a seed to fill the secret {{ $secret }}'
        elif [ -e $certificate ]; then
          timeout 15 polycast join "$seeds" --token - < $token || echo 'starting with the certificate that is here'
          exit 0
        elif polycast join "$seeds" --token - < $token; then
          exit 0
        {{- if $isSeed }}
        else
          echo 'If all seeds have lost their volumes, restore a backup. Or create a new cluster, and then restart the agents:'
          if [ $token = /etc/polycast-secret/token ]; then
            echo "  kubectl -n {{ $.Release.Namespace }} patch secret {{ $secret }} -p 'data: null'"
          else
            echo '  kubectl -n {{ $.Release.Namespace }} delete secret {{ $.Values.tokenSecret | default "polycast-tokens" }}'
          fi
        {{- end }}
        fi
        sleep 3
      done
  {{- include "polycast.container" . | nindent 2 }}
    - name: secret
      mountPath: /etc/polycast-secret
      readOnly: true
    {{- if $isSeed }}
    - name: account
      mountPath: /var/run/secrets/kubernetes.io/serviceaccount
      readOnly: true
    {{- end }}
{{- end }}

{{/* The value `engines`, for the root context. Engines are not pointed at a mirror that is off. */}}
{{- define "polycast.engines" -}}
{{- $mirror := (include "polycast.config" (list . "agents") | fromYaml).mirror | toString }}
{{- ternary "none" .Values.engines (and (eq .Values.engines "setup") (not (contains ":" $mirror))) }}
{{- end }}

{{- define "polycast.volumes" -}}
{{- $ := first . -}}
- name: tmp
  emptyDir: {}
- name: config
  configMap:
    name: {{ include "polycast.name" $ | quote }}
- name: secret
  {{- if $.Values.insecure }}
  secret:
    defaultMode: 256
    secretName: {{ $.Values.gossipKeySecret | default (printf "%s-gossip" (include "polycast.name" $)) | quote }}
  {{- else }}
  projected:
    defaultMode: 256
    sources:
      - secret:
          name: {{ include "polycast.tokenSecret" . }}
          optional: true
          items: [{ key: token, path: token }]
      {{- if eq (last .) "seeds" }}
      # Before chart 0.7.0 the operator made this secret. It tells a new seed that there is a cluster, during the upgrade.
      - secret:
          name: {{ $.Values.tokenSecret | default "polycast-tokens" | quote }}
          optional: true
          items: [{ key: seed, path: earlier-token }]
      {{- end }}
  {{- end }}
{{- with $.Values.nodeAuthorities }}
- name: authorities
  hostPath:
    path: {{ quote . }}
    type: File
{{- end }}
{{- range $.Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}
