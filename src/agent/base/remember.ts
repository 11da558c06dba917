export { remember } from '../../core/lib/remember.ts'
