"use client";
import "cloakroom-client/browser";
import { useRouter } from "next/navigation";
import { useActionState, useEffect } from "react";

export function Elements() {
  const router = useRouter();
  useEffect(() => {
    globalThis.router = router; // it also tells the test that React has hydrated the page
  }, [router]);
  return null;
}

/** React resets the form after each action. Without `reset` the inputs keep their text. */
export function Form({ action, reset, children }) {
  const [answers, submit] = useActionState(async (before, data) => [...before, await action(data)], []);
  return (
    <form action={submit} onReset={(event) => reset || event.preventDefault()}>
      <input id="name" cloak-field="display_name" required />
      <input id="email" cloak-field="email" type="email" required />
      {children}
      <button type="submit">Save</button>
      <output>{answers.join(" ")}</output>
    </form>
  );
}
