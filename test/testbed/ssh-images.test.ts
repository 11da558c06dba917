/** `image send --ssh` from a real podman to real podmans, on hosts that have only sshd. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { eventsOf, MIB, sampleBytes } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { NEEDS_SSHD, SshHosts } from './testing/ssh-hosts.ts'

/** Each host gets a store of its own, on a file system that needs no overlay. */
const PODMAN = String.raw`mkdir -p /etc/containers
  printf '[storage]\ndriver="vfs"\nrunroot="/run/containers"\ngraphroot="/var/lib/containers"\n' >/etc/containers/storage.conf`
const NO_ENGINE = 'for name in podman docker dockerd containerd ctr; do ! at=$(command -v $name) || mount --bind /dev/null "$at"; done'
const IMAGE = 'registry.example.com/team/app:1'

test(
  'hosts load an image under its id and keep its layers, and one without an engine says so',
  { skip: NEEDS_SSHD.skip || needs('podman').skip },
  async (t) => {
    const withPodman = { installed: 'polycast', before: PODMAN } as const
    const hosts = await SshHosts.up(t, {
      prefix: 'sshimage',
      hosts: [withPodman, withPodman, { installed: 'polycast', before: NO_ENGINE }],
    })
    writeFileSync(path.join(hosts.directory, 'app'), sampleBytes('app', 4 * MIB))
    const idAt = (host: number, image: string): Promise<string> => hosts.must(host, `podman image inspect -f '{{.Id}}' ${image}`)
    await hosts.must(0, `${PODMAN}; tar -cf - app | podman import -q - ${IMAGE}`)

    const first = await hosts.polycast(
      'image',
      'send',
      IMAGE,
      '--ssh',
      'hosts.txt',
      '--ssh-timeout',
      '3m',
      '--then',
      'podman images -q >~/seen',
    )
    assert.equal(first.code, 3, first.stdout + first.stderr)
    assert.match(first.stdout, /^web1: done .* loaded into podman$/m)
    assert.match(first.stdout, /^web3: failed +engine-(not-found|unusable)/m)
    for (const host of [1, 2]) assert.equal(await idAt(host, IMAGE), await idAt(0, IMAGE))
    assert.ok((await idAt(0, IMAGE)).startsWith((await hosts.must(1, 'cat ~/seen')).trim() || 'none'))

    const again = await hosts.polycast('image', 'send', IMAGE, '--as', 'app:2', '--ssh', 'web1,web2', '--ssh-timeout', '3m', '--json')
    assert.equal(again.code, 0, again.stdout + again.stderr)
    assert.deepEqual(
      eventsOf(again).flatMap((one) => (one.event === 'receipt' ? one.receipt.receivedBytes : [])),
      [0, 0],
    )
    assert.equal(await idAt(2, 'docker.io/library/app:2'), await idAt(0, IMAGE))
  },
)
