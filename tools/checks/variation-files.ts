/**
 * The test files that run only in the release tier. Each varies a subject that CI checks with real processes in the file that its group
 * names. Single tests are marked in their files instead, with `variation` of src/core/lib/testing/sampling.ts.
 */

/** For a file of CI, the files that vary its subject. The paths are below test/, without `.test.ts`. */
export const VARIED_BY: Readonly<Record<string, readonly string[]>> = {
  'smoke/deliver': ['features/uneven', 'features/costs', 'features/long-use', 'faults/rest'],
  'storm/storm': ['faults/shared-disk', 'faults/arriving-directory', 'testbed/partition'],
  'storm/like-rsync/like-rsync': ['storm/like-rsync/send-checks'],
  'storm/ssh/ssh-storm': ['features/ssh-one-meaning', 'features/ssh-scripts', 'features/ssh-flags', 'testbed/ssh-ways'],
  'features/image-send': ['faults/sent-images', 'interop/image-archives', 'testbed/ssh-images'],
  'features/images': ['faults/blobs', 'features/rebuilt-layers'],
  'features/outbound': ['features/outbound-up', 'testbed/outbound'],
  'features/rates': ['testbed/link-rates', 'testbed/sharing'],
  'features/releases': ['features/fleet', 'interop/releases-etcd'],
  'features/sources': ['faults/given-up', 'faults/lost-owner', 'interop/ranges'],
  'features/topics': ['testbed/live'],
  'faults/event-outcomes': ['faults/large-events', 'testbed/event-multicast'],
  'faults/gossip': ['faults/rejoin', 'testbed/gossip'],
  'faults/hostile': ['testbed/memory-limit'],
  'faults/hung-disks': ['faults/stuck-threads'],
  'faults/kill': ['faults/waiting'],
  'faults/right-machine': ['testbed/addresses'],
  'interop/image-engines': ['interop/image-differential'],
  'interop/serf-wire': ['interop/serf-mixed', 'interop/serf-members', 'testbed/serf'],
  'install/npm-tarball': ['install/npm'],
  'testbed/multicast': ['testbed/multicast-hostile', 'testbed/multicast-networks', 'testbed/interfaces', 'testbed/reach'],
  'testbed/ssh': ['testbed/ssh-bench'],
  'testbed/readme': ['testbed/manual', 'testbed/ssh-up', 'install/ssh-service', 'testbed/group'],
}

/** The manual's site is published only with a release. The quick tier checks its links, and GitHub builds it for each push. */
const SITE = 'interop/site'

export const VARIATION_FILES: readonly string[] = [...Object.values(VARIED_BY).flat(), SITE].map((name) => `test/${name}.test.ts`)
