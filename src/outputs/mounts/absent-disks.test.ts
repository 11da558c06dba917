import assert from 'node:assert/strict'
import test from 'node:test'
import * as fc from 'fast-check'
import { mountPointsIn } from './absent-disks.ts'

test('an fstab gives its mount points, without comments, swap and noauto', () => {
  const lines = [
    '# /dev/sda1 /commented ext4',
    '  #/dev/sda1 /indented ext4',
    '',
    ' \tUUID=1\t/srv/data/  ext4 defaults 0 2',
    'LABEL=a\\040b /mnt/my\\040disk\\134 xfs nofail\r',
    '/dev/sdc1 /mnt/usb vfat user,noauto',
    'nas:/export /mnt/nas nfs x-systemd.automount',
    '/dev/sdb1 /short\r',
    '/swapfile none swap sw',
    '/dev/sdb2 /swap swap sw',
    '/dev/sdb3 /unused ignore',
    '/dev/sdb4 /caf\xc3\xa9 ext4',
  ]
  assert.deepEqual(mountPointsIn(lines.join('\n')), ['/srv/data', '/mnt/my disk\\', '/mnt/nas', '/short', '/café'])
})

test('any name comes back from its escaped form', async () => {
  const escaped = (name: string): string => name.replaceAll(/[\s\\]/g, (one) => `\\${one.charCodeAt(0).toString(8).padStart(3, '0')}`)
  const names = fc.stringMatching(/^[a-z0-7 \t\n\\#]+$/)
  await fc.assert(
    fc.property(names, (name) => assert.deepEqual(mountPointsIn(`none /${escaped(name)} tmpfs`), [`/${name}`])),
    { seed: 1 },
  )
})

test('any text gives only absolute paths', async () => {
  const texts = fc.stringMatching(/^[a/. \t\r\n\\#0-7\xff]*$/, { size: 'medium' })
  await fc.assert(
    fc.property(texts, (text) => mountPointsIn(text).every((point) => point.startsWith('/'))),
    { seed: 1 },
  )
})
