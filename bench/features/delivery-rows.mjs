/** The rows that bring files of one machine to the three receivers. */
import { join } from 'node:path'
import { serveByRsync } from '../deliver/rsync-daemon.mjs'
import { OUTSIDER, RECEIVERS } from './fleet.mjs'
import { edit, smallAndLarge, writeNoise, writeTree } from './inputs.mjs'
import { countOf, sizeOf } from './results.mjs'

export const DELIVERY_ROWS = {
  file: { needs: ['nginx', 'curl'], measure: file },
  directory: { needs: ['rsync'], measure: directory },
  upload: { needs: ['nginx', 'curl'], measure: upload },
  ssh: { needs: ['scp'], measure: ssh },
  release: { needs: ['rsync'], measure: release },
}

const TO = '--to role=receiver'
const SSH_HOSTS = RECEIVERS.map((k) => `web${k}`)
const MEAN_FILE_BYTES = 9000
/** A changed directory has edits in one file of so many. */
const FILES_PER_CHANGE = 150

/** Both sides of a comparison in which the receivers fetch `name` from a URL by curl, and `send` brings it to their agents. */
export function besideCurl(fleet, work, name, url, send) {
  return [
    fleet.copying(work, (k) => join(fleet.files(k), name), send),
    fleet.copying(
      work,
      () => name,
      () => fleet.runOnReceivers(`curl -fsS --noproxy '*' -o ${name} ${url}`),
    ),
  ]
}

/** Both sides of a comparison in which the receivers fetch `name` from an rsync daemon, and `polycast send` brings it to their agents. */
export function besideRsync(fleet, work, name, url, flags) {
  return [
    fleet.copying(
      work,
      (k) => join(fleet.files(k), name),
      () => fleet.run(0, `polycast send ${work.source} ${TO}`),
    ),
    fleet.copying(
      work,
      () => name,
      () => fleet.runOnReceivers(`rsync ${flags} ${url}${name} .`),
    ),
  ]
}

async function file({ fleet, random, compare }) {
  const ways = {
    command: (source) => fleet.run(0, `polycast send ${source} ${TO}`),
    API: (source) => fleet.clients[0].call('api', 'POST', '/v1/deliveries?reply=end', { source, selector: 'role=receiver' }),
  }
  for (const [by, send] of Object.entries(ways)) {
    for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 100e6)) {
      const source = writeNoise(random, join(fleet.sources, name), bytes)
      await using nginx = await fleet.serve(0, source)
      const line = { feature: 'file', by, input: sizeOf(bytes), peer: 'curl' }
      await compare(line, ...besideCurl(fleet, { source, bytes }, name, nginx.url, () => send(source)))
      await fleet.clear()
    }
  }
}

async function directory({ fleet, random, compare }) {
  const url = await serveByRsync(fleet.directory, fleet.processes)
  for (const { amount: files, name } of smallAndLarge(random, 40, 3500)) {
    const { work, input, change } = newTree(fleet, random, name, files)
    const line = { by: 'command', input, peer: 'rsync' }
    await compare({ ...line, feature: 'directory, first' }, ...besideRsync(fleet, work, name, url, '-a'))
    change()
    await compare({ ...line, feature: 'directory, changed' }, ...besideRsync(fleet, { ...work, bytes: 0 }, name, url, '-a'))
    await fleet.clear()
  }
}

async function upload({ fleet, random, compare }) {
  const { token } = JSON.parse(await fleet.run(0, 'polycast token create --role deliver --name features --json'))
  const env = { ...process.env, POLYCAST_TOKEN: token }
  for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 70e6)) {
    const source = writeNoise(random, join(fleet.sources, name), bytes)
    await using nginx = await fleet.serve(OUTSIDER, source)
    const send = () => fleet.run(OUTSIDER, `polycast send ${name} ${TO} --upload --api https://${fleet.address(0)}:7948`, env)
    const line = { feature: 'upload', by: 'command', input: sizeOf(bytes), peer: 'curl' }
    await compare(line, ...besideCurl(fleet, { source, bytes }, name, nginx.url, send))
    await fleet.clear()
  }
}

async function ssh({ fleet, random, compare }) {
  for (const { amount: bytes, name } of smallAndLarge(random, 40e3, 40e6)) {
    const source = writeNoise(random, join(fleet.sources, name), bytes)
    const to = (path, work) => fleet.copying({ source, bytes }, (k) => fleet.hosts.at(k, path), work)
    await compare(
      { feature: 'send over ssh', by: 'command', input: sizeOf(bytes), peer: 'scp' },
      to(`/srv/${name}`, () => fleet.hosts.must(0, `polycast send ${source} --ssh ${SSH_HOSTS.join()} --dest /srv/`)),
      to('/srv/by-scp', () => forEachHost(fleet, (host) => `scp -q ${source} ${host}:/srv/by-scp`)),
    )
    await fleet.clear()
  }
}

/** The peer is the usual script: rsync with hard links to the last release, and then a rename of the symlink. */
async function release({ fleet, random, compare }) {
  for (const { amount: files, name } of smallAndLarge(random, 40, 1000)) {
    const { work, input, change } = newTree(fleet, random, name, files)
    const switchTo = (host, version) => `ssh ${host} 'cd /srv; ln -s ${version} next; mv -T next current'`
    const copyTo = (host, version) => `rsync -a --link-dest=/srv/current/ ${work.source}/ ${host}:/srv/${version}/`
    const sides = (source, command, script) => [
      fleet.copying(
        { ...work, source },
        (k) => join(fleet.files(k), name, 'current/'),
        () => fleet.run(0, command),
      ),
      fleet.copying(
        { ...work, source },
        (k) => fleet.hosts.at(k, '/srv/current/'),
        () => forEachHost(fleet, script),
      ),
    ]
    const releasing = (version) =>
      sides(
        work.source,
        `polycast send ${work.source} ${TO} --release --dest ${name}`,
        (host) => `${copyTo(host, version)}; ${switchTo(host, version)}`,
      )
    for (const first of releasing('v1')) await first()
    await fleet.run(0, `cp -a ${work.source} v1`)
    change()
    await compare({ feature: 'next release', by: 'command', input, peer: 'rsync and ssh' }, ...releasing('v2'))
    const undoing = sides(join(fleet.home(0), 'v1'), `polycast undo ${name}`, (host) => switchTo(host, 'v1'))
    await compare({ feature: 'undo', by: 'command', input, peer: 'ssh' }, ...undoing)
    await fleet.clear()
  }
}

function newTree(fleet, random, name, files) {
  const work = { source: join(fleet.sources, name), bytes: files * MEAN_FILE_BYTES }
  const paths = writeTree(random, work.source, files, work.bytes)
  const change = () => {
    for (let left = files; left > 0; left -= FILES_PER_CHANGE) edit(random, random.pick(paths), 1)
  }
  return { work, input: `${countOf(files, 'file')}, ${sizeOf(work.bytes)}`, change }
}

/** Runs a script for each receiver at once, on the machine that may log in to them. */
function forEachHost(fleet, scriptFor) {
  return Promise.all(SSH_HOSTS.map((host) => fleet.hosts.must(0, scriptFor(host))))
}
