/** Lets a test that runs as root act as another user of its machine. */

const NOBODY = 65_534

export const AS_ROOT: { readonly skip: string | false } = {
  skip: (process.platform !== 'linux' || process.getuid?.() !== 0) && 'NOT RUN: it needs root on Linux',
}

/** The kernel gives a socket the user that its process had when it was made. */
export async function asNobody<T>(work: () => Promise<T>): Promise<T> {
  process.setegid!(NOBODY)
  process.seteuid!(NOBODY)
  try {
    return await work()
  } finally {
    process.seteuid!(0)
    process.setegid!(0)
  }
}
