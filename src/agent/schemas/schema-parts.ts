/** The functions of zod that lazy schemas may use. The bundle loads this module in zod's place, and leaves the rest of zod out. */
export { array, boolean, enum, int, intersection, literal, number, object, optional, string, union } from 'zod'
