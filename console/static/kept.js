// What a reload keeps: the open person's pseudonym, and the receipts that are not saved. A sign-in clears both.

const OPEN = "person";
const RECEIPT = "receipt:";

/** Returns the pseudonym of the open person, or "". */
export const openID = () => sessionStorage.getItem(OPEN) ?? "";

/** @param {string} id */
export const keepOpenID = (id) => (id ? sessionStorage.setItem(OPEN, id) : sessionStorage.removeItem(OPEN));

/** Returns the pseudonyms whose receipts are not saved. */
export const unsavedIDs = () =>
  Object.keys(sessionStorage)
    .filter((key) => key.startsWith(RECEIPT))
    .map((key) => key.slice(RECEIPT.length))
    .toSorted();

/** @param {string} id */
export const keptReceipt = (id) => sessionStorage.getItem(RECEIPT + id) ?? undefined;

/**
 * @param {string} id
 * @param {string} receipt
 */
export const keepReceipt = (id, receipt) => sessionStorage.setItem(RECEIPT + id, receipt);

/** @param {string} id */
export const forgetReceipt = (id) => sessionStorage.removeItem(RECEIPT + id);
