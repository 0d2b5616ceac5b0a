/** Selects the language of the console's labels. */
import { computed, effect, signal } from "@preact/signals";
import { en, type Words } from "./en";
import { zh } from "./zh";

export const languages = { en, zh };
export type Language = keyof typeof languages;

const STORED = "cetera.language";

function preferred(): Language {
  const stored = localStorage.getItem(STORED);
  if (stored === "en" || stored === "zh") return stored;
  return navigator.language.toLowerCase().startsWith("zh") ? "zh" : "en";
}

export const language = signal<Language>(preferred());
export const words = computed<Words>(() => languages[language.value]);

effect(() => {
  document.documentElement.lang = language.value === "zh" ? "zh-CN" : "en";
});

export function choose(next: Language): void {
  language.value = next;
  localStorage.setItem(STORED, next);
}
