import assert from 'node:assert/strict'
import { test } from 'node:test'
import { affordable, cpuGroupFolders, spareMemoryBytes, usableCores } from './process-limits.ts'

function coresWith(files: Record<string, string>): number {
  return usableCores((file) => files[file] ?? '', 64)
}

test('buffers shrink with the memory limit, down to an eighth', () => {
  assert.deepEqual(
    [64, 192, 256, 512, 65_536].map((limitMib) => affordable(48, limitMib * 2 ** 20)),
    [6, 8, 16, 48, 48],
  )
})

test('some memory is spare under any limit', () => {
  assert.deepEqual(
    [64, 192, 1024].map((limitMib) => spareMemoryBytes(limitMib * 2 ** 20) / 2 ** 20),
    [8, 64, 896],
  )
})

test('the control group is found in both versions, and on a machine that has both', () => {
  assert.deepEqual(cpuGroupFolders('0::/system.slice/polycast.service\n'), [
    '/sys/fs/cgroup/system.slice/polycast.service',
    '/sys/fs/cgroup/system.slice',
    '/sys/fs/cgroup',
  ])
  assert.deepEqual(cpuGroupFolders('5:cpuset:/other\n4:cpu,cpuacct:/1f\n0::/\n'), ['/sys/fs/cgroup/cpu/1f', '/sys/fs/cgroup/cpu'])
  assert.deepEqual(cpuGroupFolders(''), [])
})

test('the lowest limit of the group and those above it counts, rounded up', () => {
  const groups = { '/proc/self/cgroup': '0::/pods/one\n', '/sys/fs/cgroup/pods/one/cpu.max': 'max 100000\n' }
  assert.equal(coresWith(groups), 64)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/pods/cpu.max': '250000 100000\n' }), 3)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu.max': '10000 100000\n' }), 1)
})

test('the limit of a group of version 1 counts, and -1 is none', () => {
  const groups = { '/proc/self/cgroup': '4:cpu,cpuacct:/docker/1f\n', '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n' }
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '400000\n' }), 4)
  assert.equal(coresWith({ ...groups, '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '-1\n' }), 64)
  assert.equal(coresWith({}), 64)
})
