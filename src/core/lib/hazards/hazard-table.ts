/**
 * The table of hazards: the situations in which a command would lose data or give a wrong result, although nothing has failed. Polycast
 * refuses each before it changes anything on the machine concerned, and `--allow CODE` lifts that refusal for one command.
 *
 * A hazard is an error like any other, so the table of errors includes these rows, and their messages are templates of the same kind.
 * Agents and both ways over ssh share each check. `npm run docs` makes docs/reference/hazards.md from this table.
 */

/** One hazard. Its code is its key in the table. */
export interface HazardRow {
  /** The situation that is refused, as a sentence for the manual. */
  readonly check: string
  /** The refusal, with `{param}` placeholders. */
  readonly message: string
  /** The way out that does no harm. */
  readonly advice: string
  /** The effect of `--allow CODE`. It completes the sentence "--allow CODE …", which follows the advice. */
  readonly allowed: string
  /** Other texts for a hazard that has several causes, chosen by the param `variant`. */
  readonly variants?: Readonly<Record<string, { readonly message?: string; readonly advice?: string }>>
  /** Optional params that only the variants use. */
  readonly details?: readonly string[]
}

/** Every hazard. Codes are stable: scripts give them to `--allow`. */
export const HAZARDS = {
  // The source.
  'source-empty': {
    check: 'A machine would lose files to a source without files, or bytes to an empty file. Or all files of the source are excluded.',
    message: '{path} has no files to deliver, so the members would lose theirs.',
    advice: 'Check the source, and the rules that exclude files.',
    allowed: 'delivers it anyway',
    variants: {
      excluded: { message: '{path} has no files to deliver, because the rules exclude all of them.' },
      receiver: {
        message: 'The source has no files for {path}, so the files there would be lost.',
        advice: 'Nothing was changed there. Check the step that makes the source, and that its disk is mounted.',
      },
      file: {
        message: 'The source is an empty file, so the contents of {path} would be lost.',
        advice: 'Nothing was changed there. Check the step that makes the source.',
      },
    },
  },
  'source-open': {
    check: 'A program has a file of the source open for writing, and does not close it within 5 s. Logs (`*.log`) do not count.',
    message: 'A program has {files} open for writing, so the members could get a half-written file.',
    advice: 'Nothing was delivered. Send it again when the program has finished, or leave the file out with --exclude.',
    allowed: 'delivers the bytes that are there now',
  },
  'source-incomplete': {
    check:
      'A part of the source would be missing: objects of S3 are archived or cannot be files, files keep vanishing during the listing, or an unexpanded `*` leaves out `.htaccess` or the like.',
    message: 'The source cannot be delivered whole. {reasons}.',
    advice: 'Nothing was delivered. Repair the source, or give send an --exclude for those entries.',
    allowed: 'delivers the rest',
    variants: {
      unnamed: { advice: 'Nothing was delivered. Name a folder of the repository as the source, or choose whole folders.' },
      dot: { advice: 'Nothing was delivered. Name each as a further source, or give send an --exclude for it.' },
    },
  },

  // The arguments.
  'exclusion-misread': {
    check:
      'An exclusion is a list, a full path or in the syntax of another tool, so it matches nothing, and files that it was to protect would be removed or sent.',
    message: 'The exclusion "{rule}" is read as one pattern of a .gitignore, and matches nothing, so it does not protect {what}.',
    advice: 'Give each pattern its own --exclude or line: {meant}. In a real name, put a backslash before each space, comma or brace.',
    allowed: 'takes it as it is written',
  },
  'excluded-removed': {
    check: '`--replace --delete` comes with exclusions, so the machines would lose their excluded files too.',
    message: 'With both --replace and --delete, the machines would lose the files that are excluded.',
    advice: 'Nothing was sent. Give only one of the two flags: each keeps excluded files.',
    allowed: "removes them, as rsync's --delete-excluded does",
  },
  'exception-unmatched': {
    check: 'A file for `--ssh-except` names a host that is not listed.',
    message: '{where} names {host}, which is not among the hosts. If that is a slip, the host that it means would not be spared.',
    advice: 'Correct the name, or remove it.',
    allowed: 'passes over such names, as in one file for several lists',
  },
  'inventory-ignored': {
    check: 'Ansible would use sudo, or would read a host, a port or a user from the variables beside a plain list.',
    message: '{where} is a plain list, so {variable} would not apply, and Ansible would log in otherwise.',
    advice: 'A first line [all] makes the list an inventory.',
    allowed: 'logs in without that variable',
    variants: {
      become: { message: '{where} has {variable}, but this command would work as the login user.', advice: 'Add --sudo or --sudo-user.' },
    },
  },

  // The receivers.
  'absent-members': {
    check:
      'A machine that the selector matches is off: the others get the delivery, and it fails. If no seed can tell which machines are off, nothing is sent.',
    message: 'No seed answers, so this machine cannot tell whether {selector} also matches machines that have been off for long.',
    advice: 'Nothing was sent. Start a seed, give the order on one, or name the machines with --to.',
    allowed: 'goes on without machines that are off',
  },
  'selector-unmatched': {
    check: 'The selector has a name or a tag that no machine has, and the order lacks `--standing`.',
    message: 'No machine has {terms}.',
    advice: 'Nothing was sent. polycast members lists the names and tags. For machines that come later, send with --standing.',
    allowed: 'goes on, as for a group that is scaled to zero; a named machine is still waited for',
  },

  // The files at the destination.
  'own-files': {
    check: 'A file that was made or edited on the machine would be replaced or removed, and it cannot be rescued.',
    message: '{path} was made or edited on this machine, and would be lost. It cannot be rescued, because {reason}.',
    advice: 'Nothing was changed there. Fix that cause, move the file away, or exclude it.',
    allowed: 'replaces such files without a rescue',
  },
  'dest-ambiguous': {
    check:
      "rsync would read the final slashes otherwise, and the machine's files fit its reading: `dist/` goes to a `DEST/` that has the site, or `shop` to a `DEST` that has a directory `shop`.",
    message: 'The source would go to {path}, but rsync would read these slashes as {meant}, which has files that fit.',
    advice:
      'Nothing was changed there. To write {outer}, use `{toOuter}`. To write {inner}, use `{toInner}`. Keep the machines and flags that you gave.',
    allowed: 'goes by the slash of the destination',
  },
  'delete-removes-most': {
    check: '`--delete` without `--max-delete` would remove most files of a directory that no delivery has written.',
    message: 'With --delete, the delivery would remove {removed} of the {files} files of {path}, which Polycast has never written.',
    advice: 'Nothing was changed there. To put the source into that directory, end --dest with a slash. --dry-run lists the removals.',
    allowed: 'removes them, and so does --max-delete 100%',
  },
  'other-source': {
    check: 'Without `--delete`, files would be removed that another source has delivered.',
    message: 'Another source has delivered to {path}. This one would remove {files}.',
    advice: 'Nothing was changed there. Give each source its own directory, and send a fixed file by itself.',
    allowed: "takes it for the next build, which removes those files and keeps the machine's own",
  },
  'old-files-stay': {
    check:
      'Without `--delete`, old files could stay, because the list of delivered files is damaged or is not kept, or another user has a newer one. Logs do not count.',
    message: 'Old files could stay in {path}, because {reason}. The source lacks {files}.',
    advice: "Nothing was changed there. Add --delete, with --exclude for the machine's own files.",
    allowed: 'leaves them there',
  },
  'link-dangles': {
    check:
      'A symlink that leads out of the source, and to nothing on the machine, would replace a file or a working symlink. Or the source has only such symlinks.',
    message: 'Symlinks that lead nowhere on this machine would replace {files}. The first leads to {target}.',
    advice: 'Nothing was changed there. Add --copy-links to deliver their targets, or deliver the targets first.',
    allowed: 'delivers them as they are',
    variants: {
      only: { message: 'The source has only symlinks, and they would lead nowhere on this machine: {files}. The first leads to {target}.' },
    },
  },
  'access-lost': {
    check: 'The writing user cannot keep the owner, group or capabilities that a service needs, or cannot set the permissions or the time.',
    message: 'Replacing {files} would cost it {lost}, which this user cannot give to a new file. A service could be locked out.',
    advice: 'Nothing was changed there. Deliver as root, over ssh with --sudo, or choose other rights with --owner, --group or --mode.',
    allowed: 'delivers it anyway',
    variants: {
      capabilities: {
        message: 'A new {files} would lack {lost}, which only root can set.',
        advice: 'Nothing was changed there. Deliver as root, over ssh with --sudo.',
      },
      unadjusted: {
        message: '{files} belongs to another user, so it cannot get {lost}.',
        advice: 'Nothing was changed there. Deliver as that user or as root, over ssh with --sudo.',
      },
    },
  },
  'more-readable': {
    check:
      'More users could read a file than at its source: only its directory keeps it private, and that is more open on the machine. Or it would get the group of all users, or cannot get its bits.',
    message: 'More users could read {path} than at its source.',
    advice: 'Nothing was changed there.',
    allowed: 'lets them read it',
    details: ['directory', 'mode', 'sourceMode'],
    variants: {
      directory: {
        message: 'More users could read {path} than at its source, because {directory} has the mode {mode}, and its source {sourceMode}.',
        advice: 'Nothing was changed there. If the files are public, open the source with chmod 755. If not, close that directory first.',
      },
      group: {
        message: 'Only a group may read the source of {path}, and on this machine that would be the group of all users.',
        advice: 'Nothing was changed there. Name the group that is meant with --group, or give --mode 0600.',
      },
      'in-place': {
        message: 'More users could read {path} than at its source, because it belongs to another user, and would keep its permissions.',
        advice: 'Nothing was changed there. Deliver as that user or as root, over ssh with --sudo.',
      },
    },
  },
  'disk-not-mounted': {
    check: 'Files would go below a mount point that `/etc/fstab` lists without `noauto`, and nothing is mounted there.',
    message: 'Nothing is mounted at {path}, which /etc/fstab lists. The files would go to the disk above, and a mount would hide them.',
    advice: 'Nothing was changed there. Mount the disk, or remove its line from /etc/fstab.',
    allowed: 'writes to the disk above',
  },
  'dest-open-to-others': {
    check: "Over ssh, root's shell would write below a directory that another user can change, and the host cannot take the relayed way.",
    message:
      'Another user could redirect the delivery to {path}, because {reason}. Only the relayed way rules that out, and it is not possible here.',
    advice: "Nothing was changed there. Deliver as the directory's owner, with --sudo-user.",
    allowed: 'trusts that user',
  },

  // Releases.
  'dest-has-releases': {
    check: 'A delivery without `--release` goes to a destination that holds releases, removes one, or changes a release in place.',
    message: '{path} holds releases. Without --release the application would go on running the old one, and releases could be removed.',
    advice: 'Nothing was changed there. Add --release.',
    allowed: 'writes plain files there; with --delete that also removes shared/',
    details: ['dest'],
    variants: {
      inside: {
        message: '{path} belongs to a release. It would be changed in place, and no undo would take that back.',
        advice: 'Nothing was changed there. Send the whole application with --release --dest {dest}.',
      },
      below: {
        message: '{path} holds releases, and would be removed with their shared files.',
        advice: 'Nothing was changed there. Keep that directory with --exclude, or check the destination.',
      },
    },
  },
  'shared-from-source': {
    check: 'A machine lacks a `--shared` path, and the source would supply a file, or a directory with settings, keys or a database.',
    message: "{path} does not exist, so the source's {file} would become this machine's for good.",
    advice: 'The machine has not switched. Put its own file there first: polycast send FILE --dest {path} --mkdir.',
    allowed: "starts with the source's copy",
  },
  'database-not-shared': {
    check: 'The application has written a database in the running release, and the next release would run without it.',
    message: '{path} looks like a database that the application has written, and the new release would run without it.',
    advice: 'The machine has not switched. Add --shared {file}, which moves it to a place that all releases use.',
    allowed: 'switches anyway; the file is rescued when its release is removed',
  },
  'hook-forgotten': {
    check: 'A delivery lacks a hook that the last release or standing order there had, and cannot inherit it.',
    message: 'Nothing was sent: {id}, an earlier delivery to this destination, had --{flag}, and this one has none.',
    advice: 'Give --{flag} again, or --no-{flag} if none is meant.',
    allowed: 'delivers without the hook',
  },
  'standing-outdated': {
    check: 'A delivery would replace the content of a standing order on all its machines, but does not select those that join later.',
    message: 'Nothing was sent: machines that join {selector} later would get an older version from the standing order {id}.',
    advice: 'Send it with --to {selector}, or end that order with --no-standing.',
    allowed: 'delivers to the present machines only, and leaves that order in force',
  },

  // Images.
  'image-unreachable': {
    check: 'Engines would not find a sent image by its name: it is `localhost/…` and is not loaded, or podman prefers another image.',
    message: 'Engines ask no mirror for {name}, so none of them could pull it.',
    advice: 'Send it with --load, or with --as and another name.',
    allowed: 'sends it anyway',
    variants: {
      shadowed: {
        message: 'The image was loaded, but podman takes its short name for another image, {name}.',
        advice: 'Remove that name with podman untag, or send the new image under it with --as.',
      },
    },
  },
  'image-unfit': {
    check: "A sent image is only for another platform than the machine's, or its configuration in the archive does not match its id.",
    message: '{reason}.',
    advice: 'The image of this name was left as it was. Build the image for the platform of this machine.',
    allowed: 'sends it anyway',
    variants: { edited: { advice: 'Nothing was sent. Save the image again.' } },
  },

  // Models and packages.
  'index-replaced': {
    check: '`cache env` would replace a private index of pip, uv, npm or Hugging Face by another one.',
    message: '{place} names the source {origin}. Its tool gets no variable, because {upstream} may have other packages of the same names.',
    advice: 'To cache it, make it the upstream {name} in the option cache.',
    allowed: "prints that tool's variables too",
  },
} as const

HAZARDS satisfies Record<string, HazardRow>

/** A code of the table. */
export type Hazard = keyof typeof HAZARDS

/** All codes, in the order of the table. */
export const HAZARD_CODES: readonly Hazard[] = Object.keys(HAZARDS) as Hazard[]

type Placeholders<Template extends string> = Template extends `${string}{${infer Name}}${infer Rest}` ? Name | Placeholders<Rest> : never
type RowOf<Code extends Hazard> = (typeof HAZARDS)[Code]

/** A hazard that was met, with the params of its message. Rooms that cannot import the table of errors refuse with one of these. */
export type HazardRefusal = {
  [Code in Hazard]: {
    readonly code: Code
    readonly params: Readonly<
      Record<Placeholders<RowOf<Code>['message'] | RowOf<Code>['advice']>, string | number> &
        Partial<Record<RowOf<Code> extends { details: readonly (infer Name extends string)[] } ? Name : never, string | number>> & {
          variant?: RowOf<Code> extends { variants: infer Variants } ? keyof Variants : never
        }
    >
  }
}[Hazard]

/** An order, a placing or the flags of a command. The codes are plain strings, because a newer agent may send ones that this one lacks. */
export interface Allowing {
  readonly allow?: readonly string[] | undefined
}

export function allows(given: Allowing | undefined, hazard: Hazard): boolean {
  return given?.allow?.includes(hazard) === true
}
