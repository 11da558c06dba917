/** The names of the days in timetables and windows. */

/** In the order of `Date.getDay`. */
export const WEEKDAYS: readonly string[] = ['sunday', 'monday', 'tuesday', 'wednesday', 'thursday', 'friday', 'saturday']
