/**
 * The table of everything that can go wrong with an operation. The command line, the HTTP API, receipts and docs/reference/errors.md all
 * take their message, status, exit code and advice from it.
 *
 * A message is a template: `{name}` is filled from the params, whose names the compiler checks. `{?name}` may be left out. Control
 * characters in params are escaped. Only the param `lines`, which quotes the output of a program, keeps its line ends.
 */
import { HAZARDS, type HazardRow } from '../core/lib/hazards/hazard-table.ts'
import { OLDEST_NODE } from '../core/lib/runtime/node-versions.ts'

/** One row of the table: the error's text, and how the API and the command line report it. */
export interface ErrorRow {
  /** A sentence for a person in the middle of an incident. It names the failure and its cause, with `{param}` placeholders. */
  readonly message: string
  /** Tells the person how to fix the failure. It may hold placeholders too. */
  readonly advice: string
  /** Takes the place of `advice` if the param `status`, the HTTP status of another server, has one of these values. */
  readonly adviceByStatus?: Readonly<Record<string, string>>
  /**
   * Other texts for a code that has several causes, chosen by the param `variant`. They take the placeholders and details of the row, so an
   * agent that does not know a variant can still show the row's own text.
   */
  readonly variants?: Readonly<Record<string, { readonly message?: string; readonly advice?: string }>>
  /** Optional params that the row's own texts do not use. They travel with the error like the others. */
  readonly details?: readonly string[]
  /** HTTP status of the agent's API. */
  readonly status: number
  /** Exit code of the CLI: 1 failed (the default), 2 usage, 3 some members failed, 4 cannot reach the agent. */
  readonly exitCode?: 1 | 2 | 3 | 4
  /** True where the same call may succeed later without anybody changing anything. False by default. */
  readonly isRetryable?: boolean
}

const UNTRIED_PASSWORD =
  'A third wrong try could lock the account. Check the password. If only those hosts have another one, leave them out.'

const IF_OFF_FOR_GOOD = `polycast forget NAME retires a machine that is gone for good. --allow absent-members ${HAZARDS['absent-members'].allowed}.`

/** The hazards as errors. Each advice ends with the flag that lifts the refusal. */
const HAZARD_ERRORS = Object.fromEntries(
  Object.entries<HazardRow>(HAZARDS).map(([code, { check: _check, allowed, advice, variants = {}, ...row }]): [string, ErrorRow] => {
    const withFlag = (text: string): string => `${text} --allow ${code} ${allowed}.`
    const others = Object.entries(variants).map(([name, one]) => [name, { ...one, advice: withFlag(one.advice ?? advice) }] as const)
    return [code, { ...row, advice: withFlag(advice), variants: Object.fromEntries(others), status: 409 }]
  }),
) as { readonly [Code in keyof typeof HAZARDS]: Omit<(typeof HAZARDS)[Code], 'check' | 'allowed'> & { readonly status: 409 } }

/** Every error code of Polycast. Codes are stable: scripts match on them. */
export const ERRORS = {
  ...HAZARD_ERRORS,

  // Sources: where a content comes from when no node has it.
  'too-many-files': {
    message: '{path} has more than {limit} files or directories.',
    advice: 'Leave some out with --exclude, send it in parts or as an archive, or raise the option max-directory-files of this agent.',
    status: 413,
  },
  'too-little-memory': {
    message: '{path} has {count} files and directories, and the memory limit of {memory} allows {limit}.',
    advice: 'Give that machine or its control group about 500 bytes more for each further file, or send the directory in parts.',
    variants: {
      changes: {
        message:
          'The delivery would change or remove {count} entries of {path} one by one, and the memory limit of {memory} allows {limit}.',
        advice: 'Send it with --replace or --release, or give that machine or its control group 4 KB more for each further entry.',
      },
    },
    status: 413,
  },
  'rules-unusable': {
    message: 'The rules of {where} cannot be used: {reason}.',
    advice: 'Write them as in a .gitignore: one pattern on each line, with ! before an exception.',
    status: 400,
    exitCode: 2,
  },
  'link-not-copied': {
    message: 'The target of the link {path} cannot be delivered: {reason}.',
    advice: 'Fix the link, leave it out with --exclude, or send without --copy-links.',
    status: 409,
  },
  'source-not-found': {
    message: 'The source {url} does not exist ({?protocol}{status}){?cause}.',
    advice: 'Check the URL; open it with curl on the machine that downloads it.',
    status: 404,
  },
  'source-forbidden': {
    message: 'The source {url} refused access ({?protocol}{status}){?cause}.',
    advice: 'Pass its credentials as USER:PASSWORD@ in its URL or, for HTTP, with --header "Authorization: Bearer TOKEN".',
    status: 403,
  },
  'source-failed': {
    message: 'The source {url} could not be fetched: {reason}.',
    advice: 'Check that the source is reachable from the machine that downloads it; then run the command again: received data is kept.',
    variants: {
      'has-last': {
        advice:
          'Run the command again when the source is back. Its last content is still {where}, and may be old: --stale-if-error takes it.',
      },
    },
    details: ['where'],
    status: 502,
    isRetryable: true,
  },
  'source-changed': {
    message: 'The source {url} changed while it was fetched: {reason}.',
    advice: 'Nothing was delivered, to avoid mixing two versions. Run the command again once the source has stopped changing.',
    status: 409,
    isRetryable: true,
  },
  'output-outdated': {
    message: 'The source changed after {written} of it had been written to standard output.',
    advice: 'Discard that output: it is the beginning of the previous version. Run the command again; the new version is kept.',
    status: 409,
    isRetryable: true,
  },
  'output-failed': {
    message: 'Writing to {stream} failed: {reason}.',
    advice: 'The output is incomplete, and may end in the middle of a line. Make room for it or redirect it, then run the command again.',
    status: 500,
  },
  'source-short': {
    message: 'The source {url} announced {expected} and sent {received}.',
    advice: 'The server or a proxy truncates or pads the transfer; compare with curl -v on the machine that downloads it.',
    status: 502,
    isRetryable: true,
  },
  'source-range-unsupported': {
    message: 'The source {url} cannot resume a transfer from byte {offset}.',
    advice: 'Run the command again: the content is then fetched from its beginning.',
    status: 502,
    isRetryable: true,
  },
  'source-unsupported': {
    message: 'The source {url} is not supported: {reason}.',
    advice: 'Use an http:, https:, ftp:, ftps:, s3:, hf: or file: URL, an absolute path, or a content id.',
    status: 400,
    exitCode: 2,
  },
  'source-refused': {
    message: 'This agent does not fetch from {url}: its address {address} is link-local or serves the credentials of a cloud machine.',
    advice: 'Use another address for the source. These addresses are refused so that the agent cannot be used to read cloud credentials.',
    status: 403,
  },
  'object-not-found': {
    message: '{url} was not found: {reason}.',
    advice: 'The request went to {store}. Write a key as it is, without percent-encoding. A prefix ends with a slash.',
    status: 404,
  },
  'object-refused': {
    message: 'The store refused {url}: {reason}.',
    advice: 'The request went to {store}, with {keys}. --s3-endpoint, --s3-region and --s3-profile change these.',
    status: 403,
  },
  'object-archived': {
    message: '{url} is archived, and has to be restored before it can be read.',
    advice:
      'Restore it with aws s3api restore-object, and run the command again when the restore has finished. Or leave it out with --exclude.',
    status: 409,
  },
  'hub-not-found': {
    message: 'Nothing was found at {url}: {reason}.',
    advice: '{hint}',
    status: 404,
  },
  'hub-refused': {
    message: 'The hub refused {url}: {reason}.',
    advice: '{hint}',
    status: 403,
  },
  'aws-settings-unusable': {
    message: 'The settings for S3 cannot be used: {reason}.',
    advice:
      'Keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, from a profile, or from the role of a pod. Renew a session with aws sso login or aws login. For a role with MFA, run first: eval "$(aws configure export-credentials --format env)". A public bucket needs --s3-anonymous.',
    status: 400,
    exitCode: 2,
  },
  'digest-mismatch': {
    message: 'The bytes of {name} have the digest {actual}, not {expected}.',
    advice: 'Do not use the file. Check the digest you gave; if it is right, the source is serving the wrong bytes.',
    status: 422,
  },

  // Container images.
  'image-name-invalid': {
    message: 'The name "{name}" is not a valid image name: {reason}.',
    advice: 'Write image names as docker does: nginx, ghcr.io/team/app:1.2, team/app@sha256:….',
    status: 400,
    exitCode: 2,
  },
  'image-not-found': {
    message: 'There is no image {name} {where}.',
    advice: 'List the images that this node has served to its container engine with: polycast image ls',
    variants: { platform: { advice: 'Build the image for that platform. To run it by emulation, name its own platform with --platform.' } },
    status: 404,
  },
  'image-forbidden': {
    message: 'The registry {host} does not let this user read {name} (HTTP {status}).',
    advice: 'Log in on this machine with docker login or podman login: polycast image pull uses the login that they save.',
    status: 403,
  },
  'image-unsupported': {
    message: 'The image {name} cannot be pulled: {reason}.',
    advice: 'Push it again with a current docker, podman or skopeo. Until then the engines pull it from its registry, if they can.',
    status: 422,
  },
  'image-archive-invalid': {
    message: 'The archive of the image cannot be used: {reason}.',
    advice: 'Write it again with docker save, podman save or ctr images export, and check that the command and each copy ended well.',
    details: ['program'],
    variants: {
      compressed: { advice: 'Unpack it on the way: {program} -dc FILE | polycast image send - --to SELECTOR' },
      'no-image': {
        advice:
          'Send the result of docker save or podman save, or an OCI layout. The result of docker export is only a file system: docker import makes an image of it.',
      },
      joined: {
        advice: 'Send each archive by itself, or save all images with one command. For the last one alone, send the unpacked folder.',
      },
      outside: { advice: 'Put the file itself in the place of the link, or write the archive again with docker save or podman save.' },
    },
    status: 422,
  },
  'image-not-here': {
    message: 'The image {name} cannot be pinned: {reason}.',
    advice: 'Pull it first, with: polycast image pull {name} --to SELECTOR',
    status: 409,
  },
  'image-pinned': {
    message: 'The image {name} is pinned, so it is not removed.',
    advice: 'Unpin it with: polycast image unpin {name} — or remove it anyway with --force.',
    variants: {
      sent: {
        message: 'The image {name} was sent, and no registry could give it again, so it stays pinned.',
        advice: 'Remove it with: polycast image rm {name}',
      },
    },
    status: 409,
  },
  'image-hidden': {
    message: 'Engines here get a sent image for the name {name}, and would not see the one from the registry.',
    advice: 'Remove the sent image with polycast image rm {name} --to SELECTOR, and pull again.',
    status: 409,
  },
  'image-limit': {
    message: 'This node keeps {limit} sent or pinned images, and has no room for more.',
    advice: 'List them with polycast image ls, and remove old ones with: polycast image rm NAME --to SELECTOR',
    status: 409,
  },
  'registry-failed': {
    message: 'The registry {host} could not be asked: {reason}.',
    advice:
      'Check that it is reachable from this machine. The options http-proxy and ca-file apply to registries too. List a registry that speaks plain HTTP in the option mirror-insecure. The option registries-file gives it upstreams and certificates.',
    adviceByStatus: {
      429: 'Wait until the rate limit ends, or log in on this machine with docker login or podman login: a login usually has a higher limit.',
    },
    variants: {
      'has-last': { advice: 'Pull again when the registry is back. The last known image of the tag may be old; to take it, pull {last}.' },
    },
    details: ['status', 'last'],
    status: 502,
    isRetryable: true,
  },
  'registry-blocked': {
    message: '{name} is blocked by {path}.',
    advice: "Pull from another registry, or remove the block. If it comes from an engine's own file, run polycast image setup afterwards.",
    status: 403,
  },
  'registry-settings-unusable': {
    message: 'The registry settings in {path} cannot be used: {reason}.',
    advice:
      'Run polycast image setup again, and check that the user of the agent may read the files. Until then engines use their own settings and bypass the mirror.',
    status: 503,
  },
  'mirror-unsupported': {
    message: 'The image mirror does not support this request: {reason}.',
    advice: 'The mirror only serves images to the local container engine. Push to the registry itself.',
    status: 405,
  },

  // Models and packages.
  'cache-refused': {
    message: 'The cache does not serve {url}: {reason}.',
    advice: 'It serves only downloads from the upstreams in the option cache. Add the upstream there, or let the client go to it directly.',
    status: 403,
  },

  // Contents and the store.
  'content-not-found': {
    message: 'There is no content {id} {where}.',
    advice:
      'List the contents of a node with: polycast content ls; list the members with: polycast members. In a secured cluster, a delivered content is hidden from members that no delivery of it was for.',
    status: 404,
  },
  'content-ambiguous': {
    message: 'The prefix {id} matches {count} content ids.',
    advice: 'Give more of its digits; list the ids with: polycast content ls',
    status: 409,
    exitCode: 2,
  },
  'content-incomplete': {
    message: 'The content {id} is not complete here: {have} of {total}.',
    advice: 'Fetch the rest with: polycast get {id}',
    status: 409,
    isRetryable: true,
  },
  'content-damaged': {
    message: 'The content {id} is damaged on this disk: {reason}.',
    advice: 'Check the disk; polycast content verify {id} drops the bad chunks, and polycast get {id} fetches them again.',
    status: 500,
  },
  'difference-impossible': {
    message: 'A difference between the versions would save nothing or cannot be computed: {reason}.',
    advice: 'Nothing needs to be done: the changed chunks are transferred.',
    status: 422,
  },
  'difference-damaged': {
    message: 'The difference between two versions is damaged: {reason}.',
    advice:
      'The changed chunks are transferred instead. If it happens again, check the disk and the memory of the machine that made the difference.',
    status: 500,
  },
  'content-pinned': {
    message: 'The content {id} is pinned, so it is not removed.',
    advice: 'Unpin it with: polycast content unpin {id} — or remove it anyway with --force.',
    status: 409,
  },
  'content-in-use': {
    message: 'The content {id} is in use by {user}.',
    advice: 'Wait for that operation to finish, or cancel it; then try again.',
    status: 409,
    isRetryable: true,
  },
  'no-space': {
    message: 'The disk that holds {path} is full{?shortage}.',
    advice:
      'Free space there, or remove contents with: polycast content gc — then run the command again: received data is kept. If df shows free space, the disk may lack inodes: see df -i.',
    variants: {
      'user-quota': {
        message: 'The user that writes {path} has reached its disk quota.',
        advice:
          'Raise that quota (see quota -s), or remove contents with: polycast content gc — then run the command again: received data is kept.',
      },
      'keep-free': {
        message: 'A content of unknown length has outgrown the room that the option keep-free leaves on the disk of {path}.',
        advice: 'Free space there, lower keep-free, or use a source that tells its length.',
      },
    },
    status: 507,
    isRetryable: true,
  },
  'quota-exceeded': {
    message: 'The content needs {needed}, but only {free} of the quota of {quota} is free, even after eviction.',
    advice: 'Raise the option quota, unpin or remove contents (polycast content ls), or wait for running deliveries to end.',
    variants: {
      'live-quota': {
        message: 'The retained values take {needed}, and a copy may take {quota}, which is half of the option live-quota.',
        advice: 'Raise live-quota of this agent.',
      },
      'too-large': {
        message: 'The content is larger than the whole quota of {quota}: it takes at least {needed}.',
        advice: 'Raise the option quota of that agent, or send the content in parts.',
      },
      growing: {
        message: 'The content, whose length is unknown, has outgrown the {free} that the quota of {quota} has free after eviction.',
      },
    },
    status: 507,
    isRetryable: true,
  },
  'data-dir-locked': {
    message: 'The data directory {path} is in use by another agent (process {pid}).',
    advice: 'Stop that agent, or start this one with another --data directory.',
    status: 409,
  },
  'data-dir-lost': {
    message:
      'Another agent has taken over the data directory {path}, or it was moved, or a disk was mounted over it, so this one stops writing and exits.',
    advice:
      'Two agents were started on one directory, perhaps on two machines that share the disk, or this one was suspended for a long time. Run only one of them, or give each its own --data directory. If a disk was mounted there, start the agent again, and in future only after the mount.',
    status: 409,
  },
  'data-dir-unusable': {
    message: 'The data directory {path} cannot be used: {reason}.',
    advice:
      'This user must be able to write the data directory and all in it. If root has left files there, give them back with chown -R. Or name another directory with --data.',
    variants: {
      disk: {
        advice:
          'Look for errors of that disk with dmesg, and repair or remount it. A sandbox or a container may also have made it read-only. Or name another directory with --data.',
      },
    },
    status: 500,
  },
  'tags-unusable': {
    message:
      'The tags that polycast tags has set cannot be read from {path} or from its copy: {reason}. Selectors would miss this machine.',
    advice: 'polycast members on another machine shows the last tags. Remove {path} and {path}.copy, and start the agent with these tags.',
    variants: {
      unfit: {
        message: 'The configured tags do not fit beside those that polycast tags has set in {path}: {reason}.',
        advice: 'Take back the change of the configuration. Then make room with polycast tags --delete, and change it again.',
      },
    },
    status: 500,
  },
  'disk-error': {
    message: 'A file system of this machine has failed: {reason}.',
    advice: 'Look for errors of its disks with dmesg, and repair or remount the one that has them.',
    status: 500,
  },

  // Backups of a data directory.
  'backup-empty': {
    message: 'There is nothing to back up in {path}: no agent has used it.',
    advice:
      "Name the agent's data directory with --data, or its configuration with --config. Run the command as root or as the agent's user.",
    status: 404,
  },
  'backup-invalid': {
    message: '{file} cannot be restored: {reason}.',
    advice: 'Nothing was changed. Use a complete file written by polycast backup; polycast restore FILE --check verifies one.',
    status: 400,
  },
  'backup-newer': {
    message: '{file} was written by Polycast {version}, in a format that this version does not know.',
    advice: 'Nothing was changed. Restore it with that version or a later one, or use a backup from before the upgrade.',
    status: 400,
  },
  'restore-not-empty': {
    message: 'The data directory {path} is not empty: it holds {entries}.',
    advice: 'Nothing was changed. Stop its agent and move these entries away, or name another directory with --data.',
    status: 409,
  },
  'restore-unfinished': {
    message: 'A restore into the data directory {path} is running, or was interrupted.',
    advice: 'Wait for it to finish, or run polycast restore again, which cleans up after the interrupted one.',
    status: 409,
  },
  'restore-unconfirmed': {
    message: 'This is the backup of a seed, and the revocations since then are unknown ({reason}).',
    advice:
      'Nothing was changed. Use --ask HOST to get them from a running member that you trust. If no member is left, give --alone and repeat each later revocation.',
    status: 409,
  },
  'restore-twin': {
    message: 'This is the backup of {name}, which is still running at {address}.',
    advice:
      'Nothing was changed. Two nodes must not share an identity: stop that agent first. To add a machine, join it with its own token.',
    status: 409,
  },

  // Destinations: where a delivery's file or directory goes on a member.
  'dest-not-writable': {
    message: 'The destination {path} cannot be written: {reason}.',
    advice: 'Check owner, mode and mount of its directory for the user that runs the agent; nothing was left there half-written.',
    variants: {
      'own-state': { advice: 'Nothing was changed there. Give a destination outside of the data directory, or below its folder files.' },
      'small-device': { advice: 'Nothing was written to it. Give a larger device.' },
      'own-source': { advice: 'Nothing was changed there. Give another --dest, or add --no-here.' },
      'other-kind': { advice: 'Nothing was changed there. Move it away, or add --delete, with --exclude for the files that have to stay.' },
      overtaken: { advice: 'Nothing was changed there. Send again if this is the version that you want.' },
      link: {
        advice: "Root follows a user's link only to that user's own files. Remove the link, or make it again as root if it is meant.",
      },
    },
    status: 403,
  },
  'dest-unfinished': {
    message: '{path} has been changed, and may have files of both versions. {reason}.',
    advice: 'Fix that cause, and send again: the next delivery finishes the change.',
    status: 500,
    isRetryable: true,
  },
  'dest-behind-release-link': {
    message: '{path} is a symbolic link in a release, pointing to {target}. Deliveries do not write through such links.',
    advice: 'To change the shared files, give their own path as --dest. To change the release, send it with --release.',
    status: 409,
  },
  'dest-missing-directory': {
    message: 'The directory {path} of the destination does not exist.',
    advice: 'Create it with --mkdir, or give another --dest. If a file or a broken link has that name, move it away first.',
    variants: {
      'not-a-directory': {
        message: '{path} is on the way to the destination, but it or a name above it is not a directory.',
        advice: 'Move that file away, or give another destination.',
      },
    },
    status: 404,
  },
  'dest-outside-root': {
    message: 'The destination {path} is outside the allowed directories (option dest-roots): {roots}.',
    advice:
      "Give a --dest below one of them, or add its directory to dest-roots in the receiving agent's configuration (/etc/polycast/agent.yaml), and reload that agent.",
    variants: {
      token: {
        message: 'The destination {path} is outside the allowed directories: {roots}.',
        advice: 'Give a --dest below one of them, or use a token with another --dest. The option dest-roots of each receiver applies too.',
      },
      link: {
        message: 'A symbolic link leads {path} out of the directories that dest-roots and the token allow: {roots}.',
        advice: 'Remove the link, or allow the directory that it leads to: in dest-roots of the receiving agent, and in a limited token.',
      },
      'dot-dot': {
        message: 'The destination {path} contains "..", which is never followed.',
        advice: 'Give the path without "..". It must lie below one of the dest-roots: {roots}',
      },
      'control-character': {
        message: 'The destination "{path}" contains a control character.',
        advice: 'Remove it from --dest. A \\r at the end usually comes from a file with DOS line ends.',
      },
      'too-long': {
        message: 'The destination {path} is longer than the 4096 bytes that a path may have.',
        advice: 'Give a shorter --dest.',
      },
    },
    status: 403,
  },
  'too-many-removals': {
    message: 'The delivery would remove {removed} of {files} files from {path}, and the limit is {limit}. Nothing was changed there.',
    advice: 'Check the source; --dry-run lists the files. If they should be removed, raise --max-delete.',
    status: 409,
  },
  'dest-exists': {
    message: 'The destination {path} already exists.',
    advice: 'Remove it, give another destination, or let it be replaced with --overwrite.',
    status: 409,
  },
  'dest-exists-as-directory': {
    message: 'The destination {path} is a directory, but the source is a file.',
    advice: 'Give the full path, such as {path}/NAME, or end it with / to keep the name of the file.',
    status: 409,
  },

  // Releases: a folder per content, a link to the one in use, and hooks.
  'release-in-the-way': {
    message: '{path} is {found}, but releases need {wanted} at that path.',
    advice: 'Nothing was changed there. Move it away, or give another --dest.',
    variants: {
      'shared-link': {
        message: 'Nothing can be created through the link {path}: {?reason}.',
        advice:
          'The node has not switched. Let the link lead to a directory of its own below dest-roots, or create the shared paths there.',
      },
    },
    details: ['reason'],
    status: 409,
  },
  'dest-is-root': {
    message: 'The destination {path} is one of the dest-roots, and a delivery can only write below those.',
    advice: 'Give a path below it, such as {path}/NAME. Or set dest-roots to the directory above it.',
    status: 409,
  },
  'shared-path-missing': {
    message: 'The shared path {path} does not exist: {reason}.',
    advice: 'The node has not switched. Create the file there. For a directory that starts empty, end its --shared path with a slash.',
    variants: {
      pattern: {
        message: '--shared {path} looks like a pattern or a list, and {reason}.',
        advice: 'The node has not switched. Give --shared once for each path. If an earlier release had this one, end it with --no-shared.',
      },
      'other-disk': {
        message: 'The shared path {path} does not exist: {reason}.',
        advice: 'The node has not switched. Stop the application, copy its files to shared with cp -a, and send the release again.',
      },
    },
    status: 409,
  },
  'delivered-files-missing': {
    message: '{path} was delivered by a standing order, and after a restart {what} gone.',
    advice: 'The standing order delivers it again. To keep it removed, cancel that order.',
    status: 409,
    isRetryable: true,
  },
  'release-not-found': {
    message: 'The history has no release {what}.',
    advice:
      'polycast releases lists the destinations, and polycast releases DEST their releases. In a secured cluster only seeds and tokens without limits see all. For a release that was sent over ssh, add --ssh HOSTS.',
    variants: {
      ssh: {
        advice:
          'Give the destination of a release that was sent with --ssh, and the same user and --sudo. polycast releases DEST --ssh … lists them.',
      },
    },
    status: 404,
  },
  'release-missing': {
    message: 'The folder with the content {id} is not below {path}/releases any more, so the node cannot switch to it.',
    advice: 'It was removed, or too many newer releases were waiting there. Send the release again.',
    variants: {
      damaged: {
        message: 'The release {id} is damaged: {?reason}.',
        advice:
          'Find out what has damaged it, and send the release again. An undo brings missing files only if a live member has them all.',
      },
      'not-in-use': {
        message: 'The release {id} is not in use after its switch: {?reason}.',
        advice: 'A hook, a person or a newer release has changed the link. If that was not meant, send the release again.',
      },
    },
    details: ['reason'],
    status: 409,
  },
  'release-history-unreadable': {
    message: 'The history of releases {path} cannot be used: {reason}.',
    advice:
      'Fix the cause, or remove the file. Without it the earlier deliveries cannot be undone, and their folders stay until you remove them.',
    status: 500,
  },
  'undo-impossible': {
    message: 'The delivery {id} cannot be undone at {path}: {reason}.',
    advice: '{hint}',
    status: 409,
  },
  'upgrade-refused': {
    message: 'This machine takes no upgrades.',
    advice: 'Upgrade it by hand.',
    variants: {
      'no-consent': {
        message: 'This machine has not agreed to upgrades; to agree, run there: polycast up --allow-upgrades',
        advice: 'Without that, install the new version there, and restart the agent.',
      },
      package: {
        message: 'The program belongs to a deb or an rpm; upgrade it with apt or dnf.',
        advice: 'To take upgrades from here, remove the package, and install the executable.',
      },
      npm: {
        message: 'The program belongs to npm; upgrade it with npm install.',
        advice: 'To take upgrades from here, install the executable instead.',
      },
      container: {
        message: 'The program belongs to a container image; run the new image with the same volume.',
        advice: 'polycast image send brings the image there.',
      },
      kubernetes: {
        message: 'The program belongs to Kubernetes; upgrade it with helm upgrade.',
        advice: 'Leave such members out of --to.',
      },
      // Only an agent of 0.6.0 answers this.
      'old-node': {
        message: "The agent's Node is too old to take upgrades; use polycast up --ssh, or install the new binary there.",
        advice: 'Add --allow-upgrades to polycast up, and later upgrades work from here.',
      },
      'no-executable': {
        message: 'None of the executables is for this machine, which needs one for {own}.',
        advice: 'Give polycast upgrade one executable for each processor.',
      },
      newer: {
        message: 'This machine runs {version}, which is newer; --downgrade replaces it all the same.',
        advice: 'An older agent may refuse the data directory, and the newer one then stays.',
      },
    },
    details: ['own', 'version'],
    status: 409,
  },
  'upgrade-failed': {
    message: 'Polycast {version} {problem}; the machine runs {running} as before.',
    advice: "The machine's log has the lines of the new agent. Fix the cause, and run polycast upgrade again.",
    variants: {
      'given-up': {
        message: 'Polycast {version} {problem}; the machine runs {running} again.',
        advice: "The machine's log has the cause. This upgrade is not repeated there: run polycast upgrade again when it is fixed.",
      },
    },
    status: 502,
  },
  'other-processor': {
    message: 'This machine gets the executable for {own}, by another order.',
    advice: 'Nothing needs to be done.',
    status: 409,
  },
  'hook-unknown': {
    message: 'This agent has no hook {name}; its hooks: {known}.',
    advice:
      'Add it to the option hooks of the receiving agent (--hook NAME=COMMAND). SIGHUP makes an agent reload its configuration. A release inherits its hooks, unless you give --no-then or --no-before.',
    status: 404,
  },
  'hook-failed': {
    message: 'The hook {name} {problem}; {outcome}.',
    advice: 'The receipt has the end of its output. Fix the release or the hook, then send it again.',
    status: 502,
  },

  // Paths on the machine that sends.
  'path-not-found': {
    message: 'There is no file or directory {path}.',
    advice: 'Check the path. The agent reads it on its own machine, unless polycast send uploads it.',
    variants: {
      remote: {
        advice: 'Check the path. Sources are on this machine, and a command has one destination, such as web1,web2:/srv/ for two machines.',
      },
    },
    status: 404,
  },
  'path-not-readable': {
    message: 'The path {path} cannot be read: {reason}.',
    advice: 'Let the user that runs the agent read it, or send a copy. An upload is read by the user that runs the command.',
    status: 403,
  },
  'path-holds-keys': {
    message: '{path} holds the cluster keys of this agent, which never leave the machine.',
    advice: "Leave out the agent's data directory with --exclude; an ignore file is not enough. Or send the other files separately.",
    status: 403,
  },
  'path-changed': {
    message: 'The file {path} changed while it was read{?cause}.',
    advice: 'Nothing was delivered, to avoid mixing two versions. Send it again once it is no longer being written.',
    details: ['isFinal'],
    status: 409,
    isRetryable: true,
  },
  'path-ambiguous': {
    message: "{path} exists on this machine and on the agent's machine, {node}, and the two differ. Nothing was sent.",
    advice: "Add --upload to send the one on this machine, or --agent-path to send the agent's.",
    status: 409,
    exitCode: 2,
  },
  'upload-timeout': {
    message: 'The upload has not ended after {timeoutMs}. Nothing was delivered.',
    advice: 'Run the command again, or give a longer --timeout: the upload resumes.',
    status: 504,
    exitCode: 3,
    isRetryable: true,
  },
  'upload-too-large': {
    message: '{path} is {size}, but {node} accepts uploads of at most {limit}.',
    advice: 'Leave files out with --exclude, send a URL, or raise the option upload-limit of that agent.',
    status: 413,
  },
  'upload-not-found': {
    message: 'The agent has no upload {id} of this caller.',
    advice: 'It was restarted, or the upload had no request for a minute. Begin a new upload: the chunks that arrived are kept.',
    status: 404,
    isRetryable: true,
  },
  'upload-mismatch': {
    message: 'The bytes or the proof of the chunks {first} to {last} do not match the manifest of the upload.',
    advice: 'Send the path again once it is no longer being written.',
    status: 422,
  },
  'too-many-open-files': {
    message: 'This process reached its limit of open files ({reason}) while handling {path}.',
    advice: 'Raise the limit of open files of the agent (ulimit -n, or LimitNOFILE in its systemd unit) and start it again.',
    variants: {
      machine: {
        message: 'This machine reached its limit of open files for all processes ({reason}) while {path} was handled.',
        advice: 'Find the process that holds so many, or raise the limit with: sysctl -w fs.file-max=NUMBER',
      },
    },
    status: 503,
    isRetryable: true,
  },
  'transfers-down': {
    message: 'The thread for transfers cannot start: {reason}.',
    advice: 'The agent tries again by itself. If Polycast was upgraded or moved, restart the agent.',
    status: 503,
    isRetryable: true,
  },

  // Addresses and members.
  'address-in-use': {
    message: 'The address {address} for {purpose} is in use by another program.',
    advice:
      'Stop that program, or choose another port (--gossip-port, --swarm-port, --http-port, where 0 takes any free one; or --multicast-port, the same on all nodes).',
    status: 409,
  },
  'address-unusable': {
    message: 'The agent cannot listen on {address} for {purpose}: {reason}.',
    advice: 'Give an address of this machine with --bind, and a port that this user may open.',
    status: 500,
  },
  'multicast-interface-gone': {
    message: 'Multicast of {group} cannot use the interface {interface}: {reason}.',
    advice: 'See with ip addr whether the interface is up and still has this address; the agent retries when interfaces change.',
    status: 503,
    isRetryable: true,
  },
  'multicast-too-many-groups': {
    message: '{group} cannot be joined on {interface}: this machine has reached its limit of multicast groups or sources ({reason}).',
    advice: 'Raise the limits with: sysctl -w net.ipv4.igmp_max_memberships=256 net.ipv4.igmp_max_msf=64 net.core.optmem_max=131072',
    status: 503,
    isRetryable: true,
  },
  'multicast-no-route': {
    message: 'Packets cannot be sent to {group} on {interface}: {reason}.',
    advice: 'Give the interface a multicast route, for example: ip route add 224.0.0.0/4 dev {interface}; meanwhile deliveries use TCP.',
    status: 503,
    isRetryable: true,
  },
  'multicast-unusable': {
    message: 'Multicast of {group} on the interface {interface} does not work: {reason}.',
    advice: 'Deliveries use TCP meanwhile. Check the firewall and the interface with: polycast doctor — or start with --no-multicast.',
    status: 500,
    isRetryable: true,
  },
  'not-loopback': {
    message: 'The address {address} ({option}) can be reached from other machines, and deliveries are neither encrypted nor authenticated.',
    advice:
      'Secure the cluster with polycast up, or with polycast init on its first machine. On a network where everyone may read and write everything, use --insecure. Gossip keys encrypt only the membership.',
    status: 403,
    exitCode: 2,
  },
  'name-conflict': {
    message: 'The name {name} belongs to another live agent, at {address}.',
    advice:
      'Give this agent another --name, in a secured cluster with: echo TOKEN | polycast up --name NAME --token -. If it replaces the other one, stop that first.',
    status: 409,
  },
  'join-failed': {
    message: 'None of the agents to join answered: {reason}.',
    advice: 'Check that at least one of them runs, and that its gossip port is open from this machine.',
    status: 502,
    isRetryable: true,
  },
  'member-not-found': {
    message: 'There is no member {name} in this cluster.',
    advice: 'List the members with: polycast members',
    status: 404,
  },
  'member-alive': {
    message: '{name} was not forgotten, because its agent is running, and would come straight back.',
    advice: 'Run polycast leave on {name}, or shut it out of a secured cluster: polycast revoke {name}.',
    status: 409,
  },
  'gossip-not-encrypted': {
    message: 'Gossip is not encrypted here, so there are no keys.',
    advice: 'Start the agents with --gossip-key-file; polycast keygen makes a key for it.',
    status: 400,
    exitCode: 2,
  },
  'member-unreachable': {
    message: '{address} cannot be reached: {reason}.',
    advice: 'Check that its agent runs and that its swarm port is open from this machine; polycast members lists the members.',
    // `port` is "open" if the member's machine has accepted the connection, and only its agent is silent.
    details: ['errno', 'port'],
    status: 502,
    isRetryable: true,
  },
  'member-outdated': {
    message:
      'The agent of {name} is an older version, which does not support a part of this order: a sticky directory, a source with credentials, or excluded paths in a directory that is replaced.',
    advice: 'Upgrade its agent. For a source with credentials, you can give --mode instead.',
    variants: {
      unsupported: {
        message: 'The agent of {name} is older than 0.6.0, and cannot work with the agents of this version.',
        advice: 'Install 0.6.0 or later on {name}, and restart its agent. Its data directory is kept.',
      },
    },
    status: 409,
  },
  'member-left': {
    message: 'The member {name} left the cluster or died before the delivery finished{?stopped}.',
    advice: 'Start its agent again and repeat the delivery: received data is kept.',
    status: 410,
    isRetryable: true,
  },
  'coordinate-unknown': {
    message: 'The distance to {name} is not known yet: it has no network coordinate here.',
    advice: 'Coordinates are computed from successful probes: try again in a few seconds, while the member is alive.',
    status: 409,
    isRetryable: true,
  },
  'state-key-not-found': {
    message: 'The state of {node} has no key {key}.',
    advice: 'List its keys with: polycast state get {node}',
    status: 404,
  },
  'selector-empty': {
    message: 'The selector {selector} matches no live member{?stopped}.',
    advice: 'List the members and their tags with: polycast members. For machines that come later, send with --standing.',
    variants: {
      'only-here': {
        message: 'The selector {selector} matches only this machine, which this order leaves out.',
        advice: '--here includes it. List the members and their tags with: polycast members',
      },
    },
    status: 404,
    isRetryable: true,
  },
  'selector-invalid': {
    message: 'The selector "{selector}" is invalid at position {position}: {reason}.',
    advice:
      'Write all, a tag (role=web), different tags that must all match (role=web,zone=eu), one tag with either of two values (role=web,role=db), or names (name=n1,name=n2).',
    status: 400,
    exitCode: 2,
  },

  // Secured clusters: certificates, tokens and joining.
  'certificate-missing': {
    message: 'This cluster is secured, and the other end of the connection showed no certificate.',
    advice:
      'Run polycast token create on a seed, with --limited if that machine only receives. Then run the command it prints on that machine.',
    status: 401,
  },
  'certificate-foreign': {
    message: 'The certificate of {name} was not issued by this cluster.',
    advice:
      'That machine belongs to another cluster, or was off while the CA was rotated. To add it, run polycast token create --name {name} on a seed. On that machine, run polycast down, echo TOKEN | polycast join HOST --token -, and polycast up.',
    status: 403,
  },
  'certificate-early': {
    message: 'The certificate of {name} is not valid before {from}, and the time here is {now}.',
    advice: 'The clock of one of the two machines is wrong: compare them with date -u, and set it with: timedatectl set-ntp true',
    status: 403,
    isRetryable: true,
  },
  'certificate-expired': {
    message: 'The certificate of {name} expired at {until}, and the time here is {now}.',
    advice:
      'Its agent renews it as soon as it reaches a seed: check that one runs, and that its swarm port is open from that machine. If the time is wrong, set the clock with: timedatectl set-ntp true',
    status: 403,
    isRetryable: true,
  },
  'certificate-revoked': {
    message: 'The certificate of {name} was revoked.',
    advice:
      'To readmit the machine with its limits and fixed tags, run polycast token create --name {name} on a seed. Then run the command it prints on that machine.',
    status: 403,
  },
  'certificate-replaced': {
    message: 'The certificate of {name} is no longer valid, because another machine has taken that name.',
    advice: 'To bring the earlier machine back, run polycast up on it with a join token and another --name.',
    status: 403,
  },
  'certificate-lapsed': {
    message: 'The certificate of {name} expired more than a year ago, at {until}.',
    advice:
      'Run polycast token create --name {name} on a seed, then run the command it prints on that machine. Its rights, deliveries and contents are kept.',
    status: 403,
  },
  'join-token-damaged': {
    message: 'The token is incomplete or is not a join token: {reason}.',
    advice: 'Copy the whole line that polycast token create prints on a seed. A token for orders (pca1.) cannot be used to join.',
    status: 400,
    exitCode: 2,
  },
  'join-token-foreign': {
    message: 'The token does not belong to the cluster at {address}: it is from another cluster, or an earlier one.',
    advice: 'Check the address. If it is right, run polycast token create on that machine, with --limited if this one only receives.',
    status: 409,
  },
  'join-token-refused': {
    message: 'The seed refused the token: {reason}.',
    advice: 'Create a new one on a seed with polycast token create, and add --limited for a machine that only receives.',
    details: ['command', 'name'],
    variants: {
      known: { advice: 'Create a new one on a seed with: {command}' },
      lost: {
        advice: 'State them on a seed: polycast token create --name {name} with --limited, or with --reset-rights for a full member.',
      },
    },
    status: 403,
  },
  'token-not-found': {
    message: 'The token {id} is unknown to the seeds that answer, or was removed.',
    advice: 'List them with: polycast token ls',
    status: 404,
  },
  'clocks-differ': {
    message: 'The clock of this machine is {difference} that of {address}.',
    advice: 'Certificates need the right time: set the clock that is wrong, with timedatectl set-ntp true, and run this again.',
    status: 409,
    isRetryable: true,
  },
  'name-taken': {
    message: 'Another machine of this cluster is called {name}.',
    advice:
      'Choose another name with --name. If it is the same machine, reinstalled, create a token for it on a seed with: polycast token create --name {name}; if that machine is gone for good, free its name on a seed with: polycast forget {name} --prune',
    status: 409,
  },
  'name-reserved': {
    message: 'The name {name} is not free: {reason}.',
    advice: '{hint}',
    status: 409,
  },
  'name-not-yet-free': {
    message: 'The machine that is called {name} does not answer, but has not been declared dead.',
    advice: 'Run this again once polycast members lists it as dead, or choose another name with --name.',
    variants: {
      answering: {
        message: 'The machine that is called {name} is listed as gone, but its agent still answers.',
        advice: 'Stop that agent and run this again, or choose another name with --name.',
      },
    },
    status: 409,
    isRetryable: true,
  },
  'name-unknown': {
    message: 'No machine and no token of this cluster was ever called {name}, so nothing is revoked.',
    advice: 'Check the name with: polycast members. To shut out a machine that has yet to join: polycast revoke {name} --force',
    status: 404,
  },
  'tag-fixed': {
    message: 'The tag {tag} was set by a join token, and cannot be changed.',
    advice:
      'To give the machine other tags, revoke it, and join it again with a token from: polycast token create --name NAME --reset-rights --tag KEY=VALUE',
    status: 403,
  },
  'member-limited': {
    message: '{name} is a limited member, and may not {doing}.',
    advice: 'A limited member only receives. Run the command at a seed, or send it there with --api and a token.',
    details: ['flag'],
    variants: {
      token: {
        advice:
          'To allow that, revoke the machine, and join it again with a token that names all it may do: polycast token create --name {name} --limited {flag}',
      },
      tags: { advice: 'A seed changes its tags: polycast tags --member {name} --set KEY=VALUE' },
    },
    status: 403,
  },
  'tag-not-certified': {
    message: '{name} claims a tag {key} that this order selects, but its certificate says {key}={value}.',
    advice:
      'If its agent is an older version, upgrade it. Otherwise find out what runs there, and shut it out with: polycast revoke {name}',
    status: 403,
  },
  'seed-unreachable': {
    message: '{address} did not issue a certificate: {reason}.',
    advice:
      'Check that polycast agent runs there, that this is its swarm port (7947 by default), and that the port is open from this machine or its proxy. A load balancer must pass TCP through, without ending TLS and without the PROXY protocol.',
    status: 502,
    isRetryable: true,
  },
  'not-secured': {
    message: 'This node is not in a secured cluster.',
    advice:
      'Create one with polycast init, or join one with the command that polycast token create prints on a seed. Then run polycast restart.',
    status: 409,
  },
  'not-a-seed': {
    message: '{name} is not a seed of its secured cluster, and only seeds issue and revoke certificates.',
    advice: 'Run the command on a seed. List them with: polycast members --seeds',
    variants: {
      call: { message: '{name} is not a seed of its secured cluster, and other nodes answer this request only to seeds.' },
    },
    status: 409,
  },
  'seed-not-by-tag': {
    message: 'The tags role=seed and seed=yes only show that a machine is a seed; changing a tag cannot add or remove a seed.',
    advice: 'Use: polycast seed {action} NAME',
    status: 409,
  },
  'last-seed': {
    message: '{name} is the last seed that answers, so it must remain a seed.',
    advice: 'Start another seed, or add one first: polycast seed add NAME',
    status: 409,
  },
  'seed-change-refused': {
    message: 'The role of {name} was not changed: {reason}.',
    advice: '{hint}',
    status: 409,
  },
  'seed-change-unconfirmed': {
    message: 'The role change of {name} is not complete: {reason}.',
    advice: 'Check the machine with polycast doctor {name}, and run the command again.',
    status: 503,
    isRetryable: true,
  },
  'already-secured': {
    message: 'This machine already belongs to a secured cluster, as {name}; its secrets are in {path}.',
    advice: 'To add machines, run polycast token create. To create another cluster, stop the agent and move that directory away.',
    status: 409,
  },
  'join-token-needed': {
    message: 'The cluster at {address} requires a token to join, and there is no terminal to ask for one.',
    advice:
      'Give it with --token; polycast token create prints one on the first machine, with --limited for a machine that only receives. Or create another cluster with --new.',
    status: 401,
    exitCode: 2,
  },
  'no-seed-found': {
    message: 'No secured cluster was found on the networks of this machine.',
    advice: 'Check that its agents run. If the network carries no multicast, or the cluster is in another one, name a seed: --join HOST',
    status: 502,
    isRetryable: true,
  },
  'other-cluster': {
    message: 'This machine belongs to another cluster, as {name}, or was off while the CA of this one was rotated. Nothing was changed.',
    advice:
      'To move it, run polycast leave, then echo TOKEN | polycast join HOST --token -, and then polycast up. After a rotation, use a token from polycast token create --name {name}, and polycast down in place of leave. A copy of its current secrets is kept.',
    status: 409,
  },
  'agent-runs': {
    message: 'An agent is already running at {api}{?process}, and {reason}. Nothing was changed.',
    advice: 'Stop that agent with polycast down, and run the command again. If it is the service, run the command with sudo.',
    status: 409,
  },
  'port-taken': {
    message: 'The {protocol} port {port} is in use by another program. Nothing was changed.',
    advice: 'Stop that program; ss -tulpn shows it. Or write another port as "{option}: PORT" into {file}.',
    status: 409,
  },
  'service-impossible': {
    message: 'The service cannot be used, because {reason}.',
    advice: 'Fix the cause, or leave out --service to run the agent in the background.',
    status: 409,
    exitCode: 2,
  },
  'unit-not-understood': {
    message: "This machine has its own unit polycast.service, from which the agent's data directory and options cannot be determined.",
    advice:
      'Run polycast init, or echo TOKEN | polycast join HOST --token -, with the --data or --config of that agent. Then restart the service.',
    status: 409,
  },
  'service-failed': {
    message: 'The service cannot be {doing}: {reason}{?lines}.',
    advice: 'Fix the cause, and run the command again. The whole log: journalctl -u polycast',
    status: 500,
  },
  'agent-not-started': {
    message: 'The agent has not started: {reason}{?lines}.',
    advice: 'Fix the cause, and run the command again. The whole log: {log}',
    status: 500,
  },
  'agent-not-stopped': {
    message: 'The agent was not stopped: {reason}.',
    advice: 'To stop it, {remedy}.',
    status: 409,
  },
  'agent-not-restarted': {
    message: 'The agent was not restarted: {reason}.',
    advice: 'Instead, {remedy}.',
    status: 409,
  },
  'agent-not-checked': {
    message: 'The agent at {api} may be unable to get deliveries: {reason}.',
    advice: 'To change that, {remedy}.',
    status: 409,
    exitCode: 3,
  },
  'members-not-met': {
    message: 'The agent runs, but no member has seen {name} join: {reason}.',
    advice:
      'Check that the agents of the seeds run. Open the gossip port ({gossipPort}, UDP and TCP) and the swarm port between the machines, and run polycast up again.',
    status: 502,
    exitCode: 3,
    isRetryable: true,
  },
  'no-standing-link': {
    message: 'This outbound member has no link to a seed: {reason}.',
    advice:
      "The agent keeps trying. Check that this machine can connect to a seed's swarm port, directly or through HTTPS_PROXY. To give it another address: polycast up --join HOST:PORT",
    status: 502,
    exitCode: 3,
    isRetryable: true,
  },
  'outbound-impossible': {
    message: 'This machine cannot be an outbound member: {reason}.',
    advice:
      'Only plain members of a secured cluster can. Join with a plain token: polycast up --join SEED. For a seed, remove the option outbound, and run polycast up with --no-outbound.',
    status: 409,
  },
  'ports-closed': {
    message: 'The agent runs, but {member} cannot reach its {ports} at {address}.',
    advice:
      'Allow that traffic in the firewalls and security groups, and run polycast up again. If the address is wrong, write "advertise: ADDRESS" into {file}, and run polycast restart first. This machine also needs a route to the address that {member} advertises.',
    status: 502,
    exitCode: 3,
    isRetryable: true,
  },
  'behind-nat': {
    message: 'This machine is behind NAT: {member} sees it come from {seenAddress}, and cannot reach it at {address}.',
    advice:
      'Forward the ports {gossipPort} (UDP and TCP) and {swarmPort} (TCP) of {seenAddress} to it, write "advertise: {seenAddress}" into {file}, and run: polycast restart; polycast up. Or let it only connect outwards: polycast up --outbound',
    status: 502,
    exitCode: 3,
  },
  'name-in-use': {
    message: 'Another machine runs as {name}, at {address}. One of the two is probably a clone of the other, or has replaced it.',
    advice:
      'To give this machine its own identity: echo TOKEN | polycast up --name NAME --token -. If it should keep the name {name}, run that command or polycast leave on the other machine; then run polycast up here.',
    status: 409,
  },
  'data-dir-copied': {
    message: 'This machine looks like a clone of {name}: {path} was last used on a machine with another id. Nothing was changed.',
    advice:
      'To give it its own identity: echo TOKEN | polycast up --name NAME --token -. If it replaces {name} for good: polycast up --name {name}',
    status: 409,
  },
  'rename-needs-token': {
    message: 'The certificate of this machine is for {name}. To be renamed to {wanted}, it has to join again. Nothing was changed.',
    advice:
      'It keeps its limits and fixed tags. Run polycast token create --uses 1 on a seed, and then here: echo TOKEN | polycast up --name {wanted} --token -',
    status: 401,
    exitCode: 2,
  },
  'seed-dated-ahead': {
    message: 'The clocks agree, but the certificate of the seed {name} is not valid before {from}. It was issued while a clock was ahead.',
    advice: 'Run polycast ca rotate on that seed, and join with a new token.',
    status: 403,
    isRetryable: true,
  },
  'join-port-wrong': {
    message: '{address} did not issue a certificate. {port} is the usual port of {purpose}.',
    advice: 'Joining uses the swarm port. Unless the seed uses a different one, give the address {usual}',
    status: 502,
  },
  'trust-damaged': {
    message: 'The file {path} is damaged: {reason}.',
    advice:
      "Restore the machine's backup. Or run polycast token create --name NAME on a seed, with this machine's name, and then here: echo TOKEN | polycast up --token -",
    status: 500,
  },
  'trust-unreadable': {
    message: "The agent's user cannot read {path}.",
    advice:
      'If the agent runs as root or as the service, use sudo. Otherwise run: sudo chown -R --reference={data} {directory} && sudo chmod -R u+rwX {directory}',
    status: 500,
  },
  'members-not-renewed': {
    message: 'The earlier authority is still needed: it issued the certificates of {names}.',
    advice: 'They are renewed within minutes, as long as a seed is reachable; then run this again.',
    status: 409,
    isRetryable: true,
  },

  // Deliveries and transfers.
  'subject-not-found': {
    message: 'There is no {subject}.',
    advice:
      'See polycast deliveries ls, polycast members and polycast image ls. In a secured cluster only seeds and tokens without limits see all deliveries. The transfers of an image are remembered until the agents restart.',
    status: 404,
  },
  'delivery-not-found': {
    message: 'There is no delivery {id}.',
    advice:
      'polycast deliveries ls lists those of the cluster. In a secured cluster only seeds and tokens without limits see all. A get is known only to the node where it was ordered (--api).',
    status: 404,
  },
  'delivery-moved': {
    message: 'The delivery {id} is now coordinated by {driver}.',
    advice: 'Run the command again.',
    status: 409,
    isRetryable: true,
  },
  'delivery-forgotten': {
    message: 'The delivery {id} may have ended while this node was away: the other nodes no longer remember deliveries of that age.',
    advice: 'If it is still wanted, send it again. If it is listed as running: polycast deliveries resume {id}, or cancel it.',
    status: 409,
  },
  'delivery-undecided': {
    message: 'The delivery {id} is waiting: {reason}.',
    advice:
      'It resumes when the missing nodes answer. If a node is down, not just partitioned: polycast deliveries resume {id}; add --force if more than half of them are down.',
    status: 503,
    isRetryable: true,
  },
  'cancel-unconfirmed': {
    message: 'The delivery {id} is cancelled here, but {names} did not answer. If they are only partitioned, they continue the rollout.',
    advice: 'Cancel it at one of them too: polycast deliveries cancel {id}',
    status: 503,
  },
  'delivery-paused': {
    message: 'The delivery has paused: {failed} of {members} members failed; the limit is {allowed}: {names}.',
    advice:
      'polycast deliveries resume {id} continues with the other members, and polycast deliveries cancel {id} ends the delivery. Unless the delivery is an undo, polycast undo {id} rolls a release back.',
    variants: {
      off: {
        advice: `polycast deliveries resume {id} continues with the other members, and polycast deliveries cancel {id} ends the delivery. ${IF_OFF_FOR_GOOD}`,
      },
      upgrade: {
        message: 'The delivery has paused: {failed} of {members} members failed; the limit is {allowed}: {names}.',
        advice:
          'polycast deliveries resume {id} continues with the other members, and polycast deliveries cancel {id} ends the upgrade. To take it back, upgrade to the older executable with --downgrade.',
      },
    },
    status: 409,
    exitCode: 3,
  },
  'delivery-waiting': {
    message: 'The delivery waits for members that are off, because too few have tried it so far.',
    advice:
      'It goes on in batches when they return. polycast deliveries show {id} lists them, and polycast forget NAME retires one that is gone for good.',
    status: 409,
    exitCode: 3,
  },
  'order-refused': {
    message: '{member} refused this order: {reason}.',
    advice: '{hint}',
    status: 403,
  },
  'delivery-superseded': {
    message: '{path} has the newer delivery {newer}, which {from} ordered at {time}: this older delivery did not overwrite it.',
    advice: 'If the newer one is right, do nothing. Otherwise send this one again.',
    status: 409,
    exitCode: 3,
  },
  'delivery-timeout': {
    message: 'Timed out after {timeoutMs}, with {have} of {total}{?hint}.',
    advice: 'Repeat the delivery with a longer --timeout: received data is kept.',
    status: 504,
    exitCode: 3,
    isRetryable: true,
  },
  'deploy-overlapped': {
    message: 'Another deploy has written to {path} while this one was still running, so the hosts may have different builds.',
    advice: 'When both have ended, send the build that you want again.',
    status: 409,
    exitCode: 3,
  },
  'dest-busy': {
    message: 'Timed out while {operator} was still deploying to {path} on {host}. Nothing was changed.',
    advice: 'Run the command again when that one has ended, or give a longer --timeout.',
    status: 504,
    exitCode: 3,
    isRetryable: true,
  },
  'delivery-partial': {
    message: '{failed} of {members} members do not have it: {names}.',
    advice:
      'Each receipt says why, and polycast explain CODE says what to do. Fix the cause and send again: finished members download nothing. If members have switched to a release, polycast undo rolls them back.',
    variants: { off: { advice: `Send again when those that are off are back, or with --standing. ${IF_OFF_FOR_GOOD}` } },
    status: 502,
    exitCode: 3,
    isRetryable: true,
  },
  'transfer-stalled': {
    message: 'No live peer has the remaining {missing} of {id}.',
    advice: 'Restart the agent that sent it, or send it again from where the file is: received data is kept.',
    status: 504,
    isRetryable: true,
  },
  'disk-stalled': {
    message: 'The disk has not answered a read or write of {path} for {seconds} s{?mount}.',
    advice: 'Check dmesg, and the disk or file server of that path. Then run it again: received data is kept.',
    status: 504,
    isRetryable: true,
  },
  'thread-stuck': {
    message: 'A transfer thread ({thread}) has stopped answering: {reason}.',
    advice:
      'Run it again: received data is kept. For a system call, check dmesg and the disks. Report any other cause, with the output of polycast support.',
    status: 503,
    isRetryable: true,
  },
  'lane-failed': {
    message: 'A transfer thread has failed: {reason}.',
    advice: 'Run it again: received data is kept. If the machine is short of memory or threads, lower the option threads.',
    status: 500,
    isRetryable: true,
  },
  cancelled: {
    message: 'The operation was cancelled: {reason}.',
    advice: 'Run it again, with another --id if it had one. Agents keep the data that they have received.',
    status: 499,
    isRetryable: true,
  },

  // The catalog: etcd, moved names, export and import.
  'catalog-unreachable': {
    message: 'No endpoint of etcd answers: {reason}.',
    advice:
      'Check it with: etcdctl endpoint health. A change in progress may or may not have been applied: check before you repeat it. Plain deliveries work without etcd.',
    status: 503,
    isRetryable: true,
  },
  'catalog-refused': {
    message: 'The etcd at {address} refuses the request: {reason}.',
    advice:
      'The user of the option catalog-user-file must be allowed to read and write below the prefix. A full etcd shows in: etcdctl alarm list',
    status: 502,
  },
  'keepers-unreachable': {
    message: 'The replicas of the catalog cannot be reached: {reason}.',
    advice: 'See which seeds are alive with: polycast members. Then run the command again.',
    status: 503,
    isRetryable: true,
  },
  'seed-needed': {
    message: '{name} is not a seed of its secured cluster, and only seeds {doing}.',
    advice: 'Run the command at a seed, or send it there with --api and a token of the role admin.',
    status: 409,
  },
  'name-invalid': {
    message: 'The text "{name}" is not a valid name.',
    advice: 'A name begins with a letter or digit, and has up to 255 of these and . _ : / @ + -, such as team/app:latest.',
    status: 400,
    exitCode: 2,
  },
  'name-not-found': {
    message: 'There is no name {name}.',
    advice: 'List the names with: polycast name ls. Names are case-sensitive.',
    status: 404,
  },
  'name-moved': {
    message: 'The name {name} points to {actual}, not to {wanted}. Nothing was changed.',
    advice: 'Somebody else has changed it. Check it with polycast name show before you retry.',
    status: 409,
  },
  'too-few-copies': {
    message: '{pinned} of {copies} copies of {id} are pinned: {reason}.',
    advice: 'Those copies stay. Fix the cause or add seeds, and run the command again.',
    status: 502,
    exitCode: 3,
    isRetryable: true,
  },
  'catalog-file-invalid': {
    message: 'Nothing was imported, because of line {line} of the file: {reason}.',
    advice: 'Use a complete file written by polycast catalog export.',
    status: 400,
  },

  // Container engines and their configuration.
  'engine-not-found': {
    message: 'There is no {engine} {looked}.',
    advice: 'Install it first. If it is installed but was not found, name it with --runtime and its configuration file with --config.',
    variants: { images: { advice: 'Install docker, podman, containerd or k3s there, with its command-line client.' } },
    status: 404,
  },
  'engine-unusable': {
    message: 'The engine {engine} cannot be used: {reason}.',
    advice: 'Start the engine, or restart it if it hangs. Then run the command again.',
    variants: {
      forbidden: {
        advice:
          "Give this user access to the engine's socket (for docker: the group docker), or run as root. A running agent needs a restart to get a new group.",
      },
      'no-client': { advice: "Install the engine's command-line client, or add its folder to the PATH." },
      rootless: {
        advice:
          "Run as root or as the user who runs the containers, or set CONTAINER_HOST to the socket of that user's podman, such as unix:///run/podman/podman.sock.",
      },
    },
    status: 503,
  },
  'engine-failed': {
    message: 'The engine {engine} has failed to {action}: {reason}.',
    advice: "Look at the engine's log and at the free space of its disk, then run the command again.",
    status: 502,
  },
  'engine-lacks-image': {
    message: 'No engine of this machine has the image {name}: {reason}.',
    advice: 'Check the name with docker images or podman images. Each user has a podman store of their own, and so has root.',
    status: 404,
  },
  'mirror-port-taken': {
    message: 'Another program listens at {address}, the address of the mirror. Engines would pull their images from that program.',
    advice:
      'ss -ltnp names the program. Stop it and restart the agent, or give the agent and setup the same free address with --mirror, such as 127.0.0.1:501. No file of any engine was changed.',
    status: 409,
  },
  'mirror-port-open': {
    message: "While the agent is stopped, any user can listen at {address} and choose this machine's images.",
    advice: '{hint} If you trust every user of this machine, name the address: --mirror {address}. No file of any engine was changed.',
    status: 409,
  },
  'engine-config-unreadable': {
    message: 'The configuration {path} cannot be used: {reason}.',
    advice: 'Fix the cause, or run the command as root if it may not read the file. No file of any engine was changed.',
    status: 500,
  },
  'engine-not-written': {
    message: 'No engine was changed: {reason}.',
    advice: 'The configuration files of container engines belong to root, so run the command as root. If you did, fix the cause first.',
    status: 500,
  },
  'engine-setup-busy': {
    message: 'Another polycast image setup runs on this machine (it has locked {path}).',
    advice: 'Wait until it has ended, then run the command again.',
    status: 409,
    isRetryable: true,
  },
  'engine-record-unreadable': {
    message: 'The record of earlier changes by setup, {path}, cannot be used: {reason}.',
    advice: 'Fix the cause, or delete the record and remove the earlier entries by hand; each has a comment with "polycast image setup".',
    status: 500,
  },

  // The agent, its API and its configuration.
  'api-address-not-certified': {
    message: '{name} answers, but its certificate is for {hosts}, and not for {host}.',
    advice: 'Use one of those in --api, or add {host} to the option api-aliases of that agent.',
    status: 503,
    exitCode: 4,
  },
  'api-certificate-refused': {
    message: 'A server answers at {url}, but its certificate is not accepted: {reason}.',
    advice: "Set POLYCAST_TOKEN to a token of that server's cluster, which names its authority, and check the clocks of both machines.",
    status: 503,
    exitCode: 4,
  },
  'api-unreachable': {
    message: 'No agent answers at {url}: {reason}.',
    advice: 'If none is running, start one with polycast up or polycast agent. To use another agent, give --api URL.',
    status: 503,
    exitCode: 4,
    isRetryable: true,
  },
  'api-of-another-user': {
    message: 'The program at {url} runs as another user (uid {uid}), so it was not given {secret}.',
    advice:
      'If your agent should answer there, end that program and start the agent. If it is an agent that you trust, name it with --api, and its token with --token-file.',
    status: 403,
    exitCode: 4,
  },
  'proxy-refused': {
    message: 'The proxy at {url} has refused the request: {reason}.',
    advice: "See the proxy's log, or give --api the agent's own address. In nginx, client_max_body_size 0 lifts the limit on bodies.",
    status: 502,
  },
  'shutting-down': {
    message: 'The agent is shutting down.',
    advice: 'Run the command again when it is back: received data is kept.',
    status: 503,
    isRetryable: true,
  },
  overloaded: {
    message: 'The agent is overloaded: {reason}.',
    advice: 'Wait for some operations to finish, then try again.',
    details: ['rival', 'hungDisk'],
    status: 503,
    isRetryable: true,
  },
  'bad-request': {
    message: 'The request cannot be understood: {reason}.',
    advice: 'See /v1/openapi.json of the agent for the request format.',
    details: ['unknownCall'],
    status: 400,
    exitCode: 2,
  },
  'request-refused': {
    message: 'The request was refused: {reason}.',
    advice: 'Unless the message gives another fix, send the request from the machine of an agent to its loopback address.',
    status: 403,
  },
  'token-needed': {
    message: 'This agent requires a token.',
    advice:
      'On its own machine, run the command with sudo: the token is in {file}, which only root and the group of the agent can read. From elsewhere set POLYCAST_TOKEN to a token from a seed: polycast token create --role deliver',
    variants: {
      unsecured: {
        advice:
          'Run the command with sudo, or as the user of the agent. Other users need the token in {file}, which only root and the group of the agent can read.',
      },
    },
    status: 401,
  },
  'token-refused': {
    message: 'The token was refused: {reason}.',
    advice:
      'Create a new one on a seed: polycast token create --role ROLE. On the machine of the agent none is needed: unset POLYCAST_TOKEN there.',
    variants: {
      unsecured: { advice: 'An agent outside a secured cluster takes no other token. Unset POLYCAST_TOKEN, and the command finds it.' },
    },
    status: 401,
  },
  'token-limited': {
    message: 'The token {name} {limit}.',
    advice: '{hint}',
    status: 403,
  },
  'role-too-small': {
    message: 'The token of {name} has the role {role}, but this needs the role {needed}.',
    advice: 'Use a token with that role; create one on a seed: polycast token create --role {needed}',
    variants: {
      'other-holder': {
        message: 'The token {name} has not ordered this delivery, or had other limits then.',
        advice: 'Take a token with the name and limits of the one that has ordered it, or one with the role admin.',
      },
    },
    status: 403,
  },
  'route-not-found': {
    message: 'The API has no {method} {path}.',
    advice: 'See /v1/openapi.json of the agent; a CLI and an agent of different versions may differ here.',
    status: 404,
  },
  'config-unreadable': {
    message: 'The configuration file {path} cannot be read: {reason}.',
    advice: 'The file is YAML with a line "option: value" for each option; polycast agent --help lists them.',
    status: 500,
    exitCode: 2,
  },
  'config-unknown': {
    message: 'There is no option {key} ({where}).',
    advice: '{hint}',
    status: 500,
    exitCode: 2,
  },
  'config-invalid': {
    message: 'The option {key} cannot be {value} ({where}): {reason}.',
    advice: 'polycast agent --print-config shows every option and where its value comes from; polycast agent --help explains them.',
    status: 500,
    exitCode: 2,
  },
  'cache-off': {
    message: 'The agent of {name} (version {version}) has no cache for models and packages.',
    advice:
      'Restart it with upstreams in its option cache, such as --cache hf=https://huggingface.co --cache pypi=https://pypi.org. If it does not know that option, upgrade it.',
    status: 409,
  },
  'cache-not-reachable': {
    message: 'The cache of {name} listens at {address}, which only its own machine reaches.',
    advice: 'Use the agent on this machine, or set the option cache-bind of the other agent to an address that other machines can reach.',
    status: 409,
  },
  usage: {
    message: '{reason}',
    advice: 'See polycast --help, or --help after a command.',
    status: 400,
    exitCode: 2,
  },
  'windows-unsupported': {
    message: 'Windows is not supported for {what}, so run the command in WSL.',
    advice: "On Windows itself, polycast send works through an agent's API, and by the direct way of --ssh.",
    status: 501,
  },
  internal: {
    message: 'This should not have happened: {reason}.',
    advice: "This is a bug in Polycast. Please report it, with the surrounding lines of the agent's log.",
    status: 500,
  },

  // Topics and live streams.
  'topic-invalid': {
    message: '{topic} is not a valid topic: {reason}.',
    advice: 'Write levels with / between them, such as sensors/hall/temperature.',
    status: 400,
    exitCode: 2,
  },
  'topic-not-found': {
    message: 'This node has published nothing on {topic}.',
    advice:
      'polycast topic ls lists the publishers; remove the topic on each of them. polycast topic clear removes its retained values, and can be run on any node.',
    status: 404,
  },
  'topic-unknown': {
    message: 'This node knows of no publisher on {topic}.',
    advice: 'polycast topic ls lists the topics. A new one takes a moment to become known.',
    status: 404,
  },
  'too-many-clears': {
    message: 'This node has reached its limit of pending topic clears for publishers that are down, such as {publisher}.',
    advice: 'Clear the whole topic with polycast topic clear and no --key, or start the publisher.',
    status: 409,
  },
  'too-many-topics': {
    message: 'This node publishes {limit} topics and streams already.',
    advice: 'Remove some with polycast topic rm, give their messages a --ttl, or use one topic and distinguish its messages with --key.',
    status: 409,
  },
  'message-too-long': {
    message: 'A message is longer than {limit} bytes.',
    advice: 'Deliver it as a file with polycast send, and publish its name.',
    status: 413,
    exitCode: 2,
  },
  'publisher-down': {
    message: '{publisher} is down, and no other node has the requested messages.',
    advice: 'The messages arrive when the publisher is back. If it is gone for good, run polycast forget --prune {publisher}.',
    status: 503,
    isRetryable: true,
  },
  'no-retained-value': {
    message: 'No node is known to publish {topic}, so it has no retained value.',
    advice: 'The first message comes when it is published. polycast topic ls lists the topics.',
    status: 404,
    isRetryable: true,
  },
  'subscription-not-found': {
    message: 'This node has no saved subscription {name}.',
    advice: 'polycast topic ls lists the saved subscriptions; polycast sub --as creates one.',
    status: 404,
  },
  'subscription-taken': {
    message: 'Another subscriber has taken over the subscription {name}.',
    advice: 'Give each subscriber of a node a different name.',
    status: 409,
  },
  'command-failed': {
    message: 'The command failed for message {seq} on {topic} ({how}).',
    advice: 'With --as the next start begins at this message. To continue after failures, end the command with || true.',
    status: 500,
  },
  'stream-invalid': {
    message: '{name} is not a valid stream name: {reason}.',
    advice: 'Choose a name such as cam1.',
    status: 400,
    exitCode: 2,
  },
  'stream-not-found': {
    message: 'There is no live stream {name}.',
    advice: 'polycast stream ls lists the streams. One that has ended can be played with --from.',
    status: 404,
  },
  'stream-taken': {
    message: 'The stream {name} has a source already, at {publisher}.',
    advice: 'End that source, or choose another name. With --standby, this one waits and takes over when that one fails.',
    status: 409,
  },
  'stream-unreadable': {
    message: 'The source of {name} is not an MPEG transport stream: {reason}.',
    advice: 'ffmpeg can convert any video: ffmpeg -re -i INPUT -c copy -f mpegts - | polycast stream send {name}',
    status: 415,
  },
  'stream-source-failed': {
    message: 'The source of the stream cannot be read: {reason}.',
    advice: 'Try it with ffprobe on this machine.',
    status: 502,
    isRetryable: true,
  },
  'stream-incomplete': {
    message: 'The stream may lack a part of its input, because the sending was interrupted: {reason}.',
    advice: 'The rest was sent. If the stream has to be whole, send it again.',
    status: 502,
  },
  'stream-unplayable': {
    message: 'The source of {name} cannot be played: {reason}.',
    advice: 'ffprobe shows what the source has. polycast stream send --program NUMBER chooses a programme.',
    status: 415,
  },
  'stream-not-ready': {
    message: 'The stream {name} has no {lack} yet at which playback could start.',
    advice: 'Try again. Have the encoder make a key frame every second or two (-g).',
    status: 503,
    isRetryable: true,
  },
  'recording-incomplete': {
    message: 'A part of the recording of {name} may be at {publisher}, which is down.',
    advice:
      'Start that agent, or choose a later --from. With --allow-gaps (gaps=true over HTTP) you get the parts that the other nodes have.',
    status: 502,
    isRetryable: true,
  },
  'stream-output-failed': {
    message: 'The stream cannot be sent to {address}: {reason}.',
    advice: 'Name the interface by its address, as in udp://239.1.1.1:5000?localaddr=10.0.0.5',
    status: 500,
  },
  'stream-broken': {
    message: 'The stream {name} was interrupted: its source or the agent has gone, or its next part is not kept any more.',
    advice: 'polycast stream ls tells whether it is live again.',
    status: 502,
    isRetryable: true,
  },
  'not-open': {
    message: 'This address does not allow access for {what}.',
    advice: 'Allow it with the option {option} of the agent.',
    status: 403,
  },

  // Hosts that are reached by ssh.
  'ssh-failed': {
    message: 'The login to {host} has failed: {reason}.',
    advice: 'Check that ssh -o BatchMode=yes HOST true works from this machine.',
    variants: {
      'host-key': { advice: 'Log in once with ssh and check the host key, or add the key to known_hosts.' },
      login: {
        advice: 'Check the user and the key. For a password, add --ask-password or --password-file. For a passphrase, use ssh-add.',
      },
      'login-password-refused': { advice: 'Check the user and the password.' },
      'login-password-untried': { advice: UNTRIED_PASSWORD },
      expired: { advice: 'Log in once with ssh and change the password, or have the account renewed.' },
      question: {
        advice: 'Polycast gives only the password. Use a key, an open master connection, or a rule of sudo that asks nothing more.',
      },
      'unsafe-tools': {
        message: 'The tools of {host} are not safe to run: {reason}.',
        advice: 'Let only root change that program and its folders.',
      },
      sudo: {
        message: 'sudo has failed on {host}: {reason}.',
        advice: 'The login must be allowed to run /bin/sh by sudo, with any arguments, and without requiretty and noexec.',
      },
      'sudo-password-refused': {
        message: 'sudo has failed on {host}: {reason}.',
        advice: "Check the password. sudo usually wants the login's.",
      },
      'sudo-password-untried': { message: 'sudo has failed on {host}: {reason}.', advice: UNTRIED_PASSWORD },
      'sudo-password': {
        message: 'sudo has failed on {host}: {reason}.',
        advice: 'Give the password at a terminal, or in --sudo-password-file.',
      },
      'sudo-cache': {
        message: 'The folder of --ssh-cache cannot be used on {host}: {reason}.',
        advice: 'Name a folder that only root can change, such as /var/cache/polycast.',
      },
      unreachable: { advice: 'Check the name and the port, and that the host and its sshd are up.' },
      dropped: { advice: 'The host or a jump host drops connections. Look at the log of its sshd, and at its MaxStartups.' },
      silent: { advice: 'Check that the host is up, and that its login scripts ask nothing. --ssh-timeout allows more time.' },
      'no-shell': {
        message: 'No shell has started on {host}: {reason}.',
        advice: 'The account must be able to run sh with input. A limit to sftp, a forced command, ssh -n and StdinNull prevent that.',
      },
      local: {
        message: 'The ssh command could not be started for {host}: {reason}.',
        advice: 'Check that ssh or the program of --ssh-command is installed here, and that ulimit -n and -u allow for all hosts.',
      },
    },
    status: 502,
  },
  'ssh-lost': {
    message: 'The connection to {host} has ended: {reason}.',
    advice: 'Check the host, and run the command again.',
    status: 502,
    isRetryable: true,
  },
  'ssh-timeout': {
    message: 'The host was not ready within {time}.',
    advice: 'Give a longer --timeout. The first relayed delivery to a host also has to bring the program there.',
    status: 504,
    isRetryable: true,
  },
  'host-not-set-up': {
    message: 'The host could not be set up, because {reason}.',
    advice: '{remedy}. Then run the command again.',
    status: 502,
  },
  'upgrade-stopped': {
    message: 'The upgrade has stopped before this host, because {reason}.',
    advice: 'This host still runs its old version. Repair the other one, and run the command again.',
    status: 409,
  },
  'host-unfit': {
    message: 'Polycast cannot run on {host}: {reason}.',
    advice: `Install Node ${OLDEST_NODE} or newer there, or the same version of Polycast.`,
    variants: {
      system: {
        advice: 'Polycast brings itself only to Linux on x64 and arm64. Install the same version there with npm, or leave the host out.',
      },
      musl: { advice: `Install Node ${OLDEST_NODE} or newer there. On Alpine 3.23 or newer: apk add nodejs.` },
      glibc: {
        advice: `The Node that Polycast brings needs glibc 2.28. Upgrade the system, or install a build of Node ${OLDEST_NODE} or newer that runs there.`,
      },
      loader: { advice: `Install a build of Node ${OLDEST_NODE} or newer that runs there.` },
      library: { advice: 'Install or upgrade the package libstdc++6 or libstdc++ there.' },
      tools: { advice: 'Install coreutils or BusyBox there.' },
      hung: { advice: 'Check the load and the mounts of the host. --ssh-cache names another folder for the program.' },
      'no-program': {
        advice:
          "Let npm reach a registry from this machine, or name Polycast's executable for a host with glibc with --ssh-program. A host with libatomic can also take this machine's Node 26.",
      },
      'other-version': { advice: 'Give --ssh-program an executable of the same version as this command.' },
      'no-folder': { advice: 'Free space there, and let the user write to one of these folders. --ssh-cache names another one.' },
    },
    status: 502,
  },
} as const

ERRORS satisfies Record<string, ErrorRow>

/** A code of the table. */
export type ErrorCode = keyof typeof ERRORS
