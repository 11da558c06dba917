#!/usr/bin/env bash
# The first step of action.yml. If the PATH has no `polycast`, it builds the action's own checkout, and adds the command to the PATH of
# the job's later steps. A runner without Node 26 gets one for this command alone, so the job's own Node stays as it is.
set -euo pipefail

required=26

fail() {
  echo "::error::$1 Install Polycast, or add actions/setup-node with node-version $required before this step."
  exit 1
}

# Unpacks the newest release of the required Node into $runtime.
fetch_node() {
  local site="${NODEJS_ORG_MIRROR:-https://nodejs.org/dist}" system line
  site="${site%/}/latest-v$required.x"
  system=$(uname -sm | tr 'A-Z ' 'a-z-' | sed 's/x86_64/x64/; s/aarch64/arm64/')
  if ! line=$(curl -fsSL --retry 3 "$site/SHASUMS256.txt" | grep -E "^[0-9a-f]{64}  node-v[0-9.]+-$system\.tar\.gz$") ||
    ! curl -fsSL --retry 3 -o "$runtime/node.tar.gz" "$site/${line##* }"; then
    fail "This runner has neither polycast nor Node $required, and cannot download Node for $system."
  fi
  [[ $({ sha256sum || shasum -a 256; } < "$runtime/node.tar.gz") == "${line%% *} "* ]] || fail "The download of ${line##* } is damaged."
  tar -xzf "$runtime/node.tar.gz" -C "$runtime" --strip-components 1
  rm "$runtime/node.tar.gz"
}

has_node() {
  [[ $(node -v 2> /dev/null) =~ ^v([0-9]+) ]] && ((BASH_REMATCH[1] >= required)) && command -v npm > /dev/null
}

if command -v polycast > /dev/null; then exit; fi
if ! has_node; then
  runtime=$(mktemp -d "$RUNNER_TEMP/polycast-node.XXXXXX")
  fetch_node
  PATH=$runtime/bin:$PATH
  has_node || fail "Node $required does not run on this runner. It needs glibc and libatomic."
fi
node=$(command -v node)

"$node" "$GITHUB_ACTION_PATH/tools/run.mjs" build

# The command names its Node, because the PATH of later steps may have an older one.
folder=$(mktemp -d "$RUNNER_TEMP/polycast-command.XXXXXX")
printf '#!/usr/bin/env bash\nexec %q %q "$@"\n' "$node" "$GITHUB_ACTION_PATH/dist/bundle/polycast.cjs" > "$folder/polycast"
chmod +x "$folder/polycast"
echo "$folder" >> "$GITHUB_PATH"
