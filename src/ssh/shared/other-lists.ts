/**
 * Each user of a host has a private list of the files that it has delivered to a directory. Old files would stay when two users take
 * turns, as a login and its `--sudo` do. So each list has an empty twin, which other users can find by its name. It has the list's time.
 * Both have the sticky bit, which keeps systemd-tmpfiles from removing them.
 * The twin of a single file's list serves only to find overlapping deploys.
 *
 *     BASE/polycast-lists-UID/MACHINE.NAME     beside the folder of the state; other users may enter the folder, but not list it
 */

export const LISTS_PREFIX = 'polycast-lists-'
/** The name of the script that removes the stages which the direct way has kept at a destination, before the name of its record. */
export const KEPT_PREFIX = 'kept.'
/** Kept stages that nobody has resumed for this long are removed by the login's next delivery, whatever its destination. */
export const MAX_KEPT_DAYS = 7
