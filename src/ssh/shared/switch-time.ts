/**
 * The longest wait for a switch, in hook timeouts: one for the hook, one for its second run if it fails and the release is rolled back, and
 * one for placing the files.
 */
export const HOOK_TIMEOUTS_PER_SWITCH = 3
