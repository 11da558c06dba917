/** The hosts' administrators and applications write files of their own into a site, and edit delivered ones. */
import { SPARED } from '../safety/slips.ts'
import { SHIFTING } from './builds.ts'
import type { Site } from './site.ts'
import { HOSTS, type Build } from './story.ts'

/** `own PATH` makes a file of the machine in the place of whatever is there, and `edit PATH` adds to a file. */
const FUNCTIONS = `folder() { [ -d "$1" ] || { folder "$(dirname "$1")"; rm -f "$1"; mkdir "$1"; chown $owner: "$1"; }; }
own() { folder "$(dirname "$1")"; rm -rf "$1"; echo "own $mark $1" >"$1"; chown $owner: "$1"; }
edit() { [ -L "$1" ] || [ ! -f "$1" ] || echo "edited $mark" >>"$1"; }`

/** Changes the site on each host in other ways, mostly at the names that the `next` build has or drops. */
export async function meddle(site: Site, next: Build): Promise<void> {
  const ofTrees = [
    ...['edit sub/a', `edit ${SHIFTING}`, `edit ${SHIFTING}/inside`, 'for file in sub/only-*; do edit $file; done'],
    ...[`own sub/only-${next.name}`, `own ${SHIFTING}`, `own ${SHIFTING}/mine`, 'own lib/1/cache', 'own sub/app.log'],
    `folder sub; rm -rf ${SHIFTING}; ln -s elsewhere ${SHIFTING}; chown -h $owner: ${SHIFTING}`,
  ]
  const acts = ['edit index', 'own index', 'edit mine', ...(site.story.shape === 'file' ? [] : ofTrees)]
  const changing = HOSTS.map((host) => {
    const script = site.random
      .shuffle([...acts])
      .slice(0, site.random.pick([0, 1, 2, 4]))
      .join('; ')
    if (script === '') return Promise.resolve()
    site.note(`on ${host}: ${script}`)
    return site.world.run(host, 'root', inSite(site, script))
  })
  await Promise.all(changing)
}

/** Makes these files of the machine on all hosts. By default they are the ones that a mistyped exclusion is meant to spare. */
export function addOwnFiles(site: Site, paths: readonly string[] = SPARED): Promise<void> {
  return site.world.runOnAll('root', inSite(site, paths.map((path) => `own ${path}`).join('; ')))
}

function inSite({ path, owner, story }: Site, script: string): string {
  return `cd ${path}; owner=${owner}; mark=${story.rounds.length}\n${FUNCTIONS}\n${script}`
}
