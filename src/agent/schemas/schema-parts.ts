/** The functions of zod that lazy schemas may use. The bundle loads this module in zod's place, and leaves the rest of zod out. */
export { array, boolean, enum, exactOptional, int, intersection, literal, number, object, string, union } from 'zod'
