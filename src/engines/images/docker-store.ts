/** The images of docker and of podman, whose clients have the same commands. */
import { existsSync, readFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { ImageStore, type Loaded, type MakeArchive, type Obstacle } from './image-store.ts'

export class DockerStore extends ImageStore {
  async obstacle(): Promise<Obstacle | undefined> {
    const { error, isHung } = await this.ask('version')
    if (error === undefined) return undefined
    // A plain "permission denied" is not enough, because docker also prints that in a warning about an unreadable configuration file.
    const isForbidden = /permission denied while trying to connect|connect: permission denied/i.test(error)
    return isForbidden ? { reason: error, variant: 'forbidden', isRunning: true } : { reason: error, isRunning: isHung === true }
  }

  async load(archive: MakeArchive): Promise<Loaded> {
    await this.loadArchive(archive('hybrid'))
    return {}
  }

  /** Returns the names of the loaded images. */
  protected async loadArchive(archive: AsyncIterable<Uint8Array>): Promise<string[]> {
    const output = await this.feed(['load'], archive)
    // With containerd's image store, docker reports a layer that it cannot unpack only in its output.
    const unpacking = /^Error unpacking image.*/m.exec(output)?.[0]
    if (unpacking !== undefined) throw this.failure('load', unpacking)
    const names = [...output.matchAll(/^Loaded image(?: ID|\(s\))?: (.+)$/gm)].flatMap(([, list = '']) => list.trim().split(','))
    if (names.length === 0) throw this.failure('load', 'it has reported no image as loaded')
    const { error } = await this.ask('image', 'inspect', '--format', '{{.Id}}', ...names)
    if (error !== undefined) throw this.failure('load', error)
    return names
  }

  async save(image: string, file: string): Promise<boolean> {
    for (const name of meaningsOf(image)) {
      const found = await this.ask('image', 'inspect', '--format', '{{.Id}}', name)
      if (found.isHung === true) throw this.failure('save', found.error ?? '')
      if (found.error !== undefined) continue
      // No format is given, because podman also saves in docker's format by default. Its other formats would rewrite the config of a docker
      // image, and so change the id.
      const { error } = await this.drain(['save', name], file)
      if (error !== undefined) throw this.failure('save', error)
      return true
    }
    return false
  }
}

export class PodmanStore extends DockerStore {
  override async load(archive: MakeArchive): Promise<Loaded> {
    // Podman gets docker's format, because from an OCI layout it loads only one image with one name.
    const names = await this.loadArchive(archive('docker'))
    // For a short name such as `app:1`, podman prefers `localhost/app:1` to `docker.io/library/app:1`.
    for (const name of names.filter((one) => one.startsWith('docker.io/'))) {
      const local = name.replace(/^docker\.io\/(?:library\/)?/, 'localhost/')
      // The command fails if there is no such local image, which is the usual case.
      const { output, error } = await this.ask('image', 'inspect', '--format', '{{.Id}}', name, local)
      if (error === undefined && new Set(output.trim().split('\n')).size > 1) return { shadowedBy: local }
    }
    return {}
  }

  override async obstacle(): Promise<Obstacle | undefined> {
    const isRootless = process.getuid?.() !== 0 && (process.env['CONTAINER_HOST'] ?? '') === ''
    const reason = !isRootless ? undefined : this.engine === 'crio' ? 'only the podman of root shares its images' : uselessStore()
    return reason === undefined ? await super.obstacle() : { reason, variant: 'rootless', isRunning: false }
  }
}

/**
 * The names to look for. Without a tag, docker would save all tags of the repository. Both clients would also take a short name such as
 * `db` for the beginning of some image's id, so an id needs the 12 digits that they list.
 */
function meaningsOf(image: string): string[] {
  if (/:[^/]*$/.test(image)) return [image]
  return /^[0-9a-f]{12,64}$/.test(image) ? [`${image}:latest`, image] : [`${image}:latest`]
}

/** The reason why no container would use the store of this user's rootless podman; undefined if some may. */
function uselessStore(): string | undefined {
  let user: { readonly username: string; readonly homedir: string; readonly shell: string | null }
  try {
    user = userInfo()
  } catch {
    return `the user ${process.getuid?.()} has no account, and so no store of images`
  }
  const { username, homedir, shell } = user
  if (!existsSync(process.env['HOME'] ?? homedir)) return `the user ${username} has no home, and so no store of images`
  // A user without a login shell is taken for a system user, unless it has subordinate ids, as the account of a rootless service does.
  if (!/\/(?:nologin|false)$/.test(shell ?? '') || hasSubordinateIds(username)) return undefined
  return `it would keep the image in a store of the system user ${username}, which no other user's containers see`
}

function hasSubordinateIds(username: string): boolean {
  try {
    const owners = readFileSync('/etc/subuid', 'utf8')
      .split('\n')
      .map((line) => line.split(':')[0])
    return owners.includes(username) || owners.includes(String(process.getuid?.()))
  } catch {
    return false // without the file nobody has any
  }
}
