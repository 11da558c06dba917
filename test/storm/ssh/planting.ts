/** The tricks of the unprivileged user `other`, who owns an application's files and wants root's. */
import { dirname } from 'node:path'
import type { Random } from '#src/core/lib/random.js'
import type { Site } from './site.ts'
import { GUARDED, OPEN_FOLDERS, TRACE, type SshWorld } from './ssh-world.ts'
import type { Cause, Host, Shape } from './story.ts'

interface Link {
  /** Below the site. */
  readonly path: string
  /** Below the guarded folder. */
  readonly target: string
  /** None if the delivery has to replace the link. */
  readonly cause?: Cause
}

const ON_THE_WAY: readonly Link[] = [{ path: '', target: '', cause: 'link' }]

/** The links that can catch a delivery of each shape. */
const LINKS: Readonly<Record<Shape, readonly Link[]>> = {
  file: [...ON_THE_WAY, { path: '/index', target: '/index', cause: 'doubt' }],
  directory: [...ON_THE_WAY, { path: '/sub', target: '/sub' }, { path: '/lib/1', target: '' }, { path: '/secret', target: '/secret' }],
  several: [...ON_THE_WAY, { path: '/sub', target: '/sub', cause: 'doubt' }, { path: '/lib/1', target: '' }],
  release: [
    ...ON_THE_WAY,
    { path: '/shared', target: '', cause: 'link' },
    { path: '/shared/uploads', target: '/uploads', cause: 'doubt' },
    { path: '/releases', target: '', cause: 'link' },
    { path: '/current', target: '/site', cause: 'doubt' },
    { path: '/.polycast-orders.json', target: '/secret', cause: 'doubt' },
  ],
}

const TOOLS = `sh sudo env id sleep uname ls cat head tail dd tar gzip stat readlink mkdir rmdir mv rm ln cp chmod chown chgrp touch sync df
  grep sed tr cmp tee find date setsid getfacl sha256sum b2sum curl wget node polycast`.split(/\s+/)

/** Puts a link to root's files in the place of one of the site's entries, or of the site. Gives the reason why the host may fail. */
export async function plantLink(site: Site, host: Host): Promise<Cause | undefined> {
  const { path, target, cause } = site.random.pick(LINKS[site.story.shape])
  const link = site.path + path
  site.note(`on ${host}, other links ${link} to ${GUARDED}${target}`)
  // The folders of releases are root's. The user could only rename one, so root removes the entry instead.
  await site.world.run(host, 'root', `rm -rf ${link}; ln -s ${GUARDED}${target} ${link}; chown -h other: ${link} ${dirname(link)}`)
  return cause
}

/** Lets the commands reach the site through a link of its owner, which root has to follow. */
export async function useOwnLink(site: Site): Promise<void> {
  site.dest = `${site.path}-link`
  site.note(`other links ${site.dest} to its own site`)
  await site.world.runOnAll('other', `ln -s site ${site.dest}`)
}

/** Keeps exchanging the site's folders, including Polycast's hidden ones, for links to root's files. The result stops that. */
export function raceLinks(site: Site, host: Host): () => Promise<void> {
  site.note(`on ${host}, other keeps exchanging folders for links`)
  const swap = `[ -d $name ] && mv -T $name $name.aside && { ln -sT ${GUARDED} $name; sleep 0.01; rm -f $name; mv -T $name.aside $name; }`
  const names = site.random.pick(['sub lib shared releases', '.polycast-* */.polycast-*', site.path])
  return site.world.repeat(host, 'other', `cd ${site.path} && for name in ${names}; do ${swap} || :; done; sleep 0.01`)
}

/** Puts a program for each usual tool into a folder of the PATH. It leaves a trace if root runs it, and then runs the real tool. */
export async function plantPrograms(site: Site, host: Host): Promise<void> {
  const [kind, folder] = site.random.pick(Object.entries(OPEN_FOLDERS))
  const isLinked = site.random.below(2) === 0
  site.note(`on ${host}, other has ${isLinked ? 'linked ' : ''}programs in ${folder}`)
  const program = `#!/bin/sh\n[ ! -w /etc/passwd ] || echo "$0" >>${TRACE}\nexec "$(PATH=/usr/local/bin:/usr/bin; command -v "\${0##*/}")" "$@"`
  const tools = `for tool in ${TOOLS.join(' ')}; do command -v $tool >/dev/null || continue`
  await site.world.run(host, 'other', `printf '%s\\n' '${program}' >/home/other/tool; chmod 755 /home/other/tool`)
  const placing = `mkdir -p ${folder}; ${tools}; ${isLinked ? 'ln -s' : 'cp -p'} /home/other/tool ${folder}/$tool; done`
  await site.world.run(host, kind === 'given' ? 'root' : 'other', placing)
}

export function removePrograms({ world }: Site): Promise<void> {
  return world.runOnAll('root', 'rm -rf /opt/*/* /home/other/tool /home/other/bin')
}

/** Takes the names of root's own folders in the places that all users may write, before root has used them. */
export async function squat(world: SshWorld, host: Host, random: Random): Promise<void> {
  const making = random.pick([`ln -s ${GUARDED}`, 'mkdir -m 777'])
  await world.run(host, 'other', `for name in state program; do ${making} /var/tmp/polycast-$name-0; done`)
}
