/** Keeps a developer's own settings away from the tests, so that they give the same result in every shell. */

/** Tests compare the modes of the files that they make. */
export const TEST_UMASK = 0o022

/** Agents and commands read these. They could send a test to the developer's own cluster, bucket or hub. */
const OF_THE_PROGRAM = /^(?:POLYCAST|AWS|HF)_|^(?:FORCE|NO)_COLOR$/

/** With NODE_EXTRA_CA_CERTS every start of Node also parses certificates, and tests start Node thousands of times. */
const OF_THE_NETWORK = /^(?:https?|ftp|all|no)_proxy$|^NODE_EXTRA_CA_CERTS$/i

/** Only the tests in these folders reach a package registry, so only they keep the settings of the network. */
const INSTALL_FOLDERS = ['test/install/', 'test/kubernetes/', 'test/packages/']

/** The changes to this process's variables for the tests of a file or a room. Undefined removes one. */
export function withoutOwnSettings(tests: string): Record<string, undefined> {
  const patterns = INSTALL_FOLDERS.some((folder) => tests.startsWith(folder)) ? [OF_THE_PROGRAM] : [OF_THE_PROGRAM, OF_THE_NETWORK]
  const names = Object.keys(process.env).filter((name) => patterns.some((pattern) => pattern.test(name)))
  return Object.fromEntries(names.map((name) => [name, undefined]))
}
