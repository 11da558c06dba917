/** Finds Ansible's variables beside a plain list of hosts. Ansible would read the list as an inventory, and log in elsewhere by them. */
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { targetsOf, type ListedHost } from '../../ssh/shared/host-list.ts'

const LOGIN = /^[^#\n]*?\b(ansible_(?:ssh_)?(?:host|user|port))["']?\s*:(?!\s*["']?22\b(?!\.))/m
const BECOME = /^[^#\n]*?\b(ansible_become)["']?\s*:\s*["']?(?:true|yes|on|1)\b/im

/** The first variable that would change a login of the list, with its file. `hasSudo` makes `ansible_become` needless. */
export async function findIgnoredVariable(folder: string, listed: readonly ListedHost[], hasSudo: boolean): Promise<string | undefined> {
  // Ansible reads no user in an entry, so a list that has them is not an inventory.
  if (listed.some(({ entry }) => entry.includes('@'))) return undefined
  const owners = { group_vars: new Set(['all', 'ungrouped']), host_vars: new Set(targetsOf(listed).map(({ host }) => host)) }
  for (const [kind, names] of Object.entries(owners)) {
    // A folder or a file that cannot be read has no effect on Ansible either.
    for (const path of await readdir(join(folder, kind), { recursive: true }).catch(() => [])) {
      if (!names.has(path.replace(/[/\\].*|\.(?:ya?ml|json)$/s, ''))) continue
      const file = join(folder, kind, path)
      const text = await readFile(file, 'utf8').catch(() => '')
      const [, name] = LOGIN.exec(text) ?? (hasSudo ? null : BECOME.exec(text)) ?? []
      if (name !== undefined) return `${name} in ${file}`
    }
  }
  return undefined
}
