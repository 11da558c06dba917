/** Makes a blocking call on a path in such a way that another thread can notice if it hangs. */
export type Watched = <T>(path: string, work: () => T) => T

/** For a thread that nobody watches. */
export const unwatched: Watched = (_path, work) => work()
