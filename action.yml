# The action for GitHub that docs/operating/pipelines.md describes.
# Inputs reach the scripts only as variables. An expression inside `run` would turn their text into shell code.
name: Polycast
description: Deliver files to many hosts over ssh, and fail unless all of them have the files
branding:
  icon: share-2
  color: blue

inputs:
  hosts:
    description: The hosts, one on each line or with commas, such as web[1-4],deploy@db1:2222; or the path of a file that lists them
    required: true
  user:
    description: The login on hosts that name none
  port:
    description: The port of sshd on hosts that name none
  key:
    description: A private key without a passphrase, from a secret. By default, the runner's own keys are used.
  known-hosts:
    description: The hosts' public keys, as ssh-keyscan prints them. By default, the runner's own known_hosts is used.
  source:
    description: A file, a directory, a URL or a pattern such as dist/*, which leaves out dot files; or several, one on each line
    required: true
  destination:
    description: The path on the hosts. With a pattern or several sources, it is the directory that gets them.
    required: true
  allow:
    description: The codes of hazards that are no reason to refuse, with commas or one on each line. A refusal names its code.
  arguments:
    description: Further flags of polycast send. Quotes group words and may span lines, a line may be a comment, and nothing is expanded.

outputs:
  done-hosts:
    description: The names of the hosts that have the files, with commas
    value: ${{ steps.send.outputs.done-hosts }}
  failed-hosts:
    description: The names of the hosts that have failed, were not reached or had no turn, with commas
    value: ${{ steps.send.outputs.failed-hosts }}
  exit-code:
    description: The exit code of polycast send, which is 0 if all hosts have the files, and 3 if only some or none have them
    value: ${{ steps.send.outputs.exit-code }}

runs:
  using: composite
  steps:
    # The build has a step of its own, so that it never sees the key.
    - name: Find or build Polycast
      shell: bash
      run: exec bash "$GITHUB_ACTION_PATH/deploy/action/provide.sh"
    - name: Send
      id: send
      shell: bash
      run: exec bash "$GITHUB_ACTION_PATH/deploy/action/send.sh"
      env:
        INPUT_HOSTS: ${{ inputs.hosts }}
        INPUT_USER: ${{ inputs.user }}
        INPUT_PORT: ${{ inputs.port }}
        INPUT_KEY: ${{ inputs.key }}
        INPUT_KNOWN_HOSTS: ${{ inputs.known-hosts }}
        INPUT_SOURCE: ${{ inputs.source }}
        INPUT_DESTINATION: ${{ inputs.destination }}
        INPUT_ALLOW: ${{ inputs.allow }}
        INPUT_ARGUMENTS: ${{ inputs.arguments }}
