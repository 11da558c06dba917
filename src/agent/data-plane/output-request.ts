/** How a content is put onto a machine, as orders and receipts say it: the words of the room that writes the files. */
export type { FileAttributes, OutputRequest, OutputResult, PlacedFiles, Placing } from '../../outputs/placing.ts'
