import { findings, verdict } from "./api/health";
import { connected } from "./api/http";
import { permissions } from "./api/permissions";
import { hasLeader, isReadOnly, status } from "./api/server";
import { loginWanted, logOut, session } from "./api/session";
import { go, route, views } from "./route";
import { plainText } from "./text";
import { switchTheme, theme } from "./theme";
import { Icon } from "./ui/Icon";
import { choose, language, words } from "./words";

const THEME_ICONS = { auto: "half", light: "sun", dark: "moon" } as const;

/** Shows the header bar: navigation, server status and settings. */
export function Top({ onHelp, onReadOnly }: { onHelp: () => void; onReadOnly: () => void }) {
  const text = words.value;
  // The member's own status is not refreshed without a login.
  const now = loginWanted.value ? undefined : status.value;
  const state = verdict.value;
  const warnings = findings.value.filter(({ severity }) => severity === "warning").length;
  const severity =
    findings.value.some((it) => it.severity === "critical") || state === "unavailable" ? "critical" : "warning";
  const problem = state === "healthy" ? warnings > 0 && text.health.warnings(warnings) : state && text.health[state];
  return (
    <header class="top">
      <a class="brand" href="#/keys">
        <svg viewBox="0 0 32 32" aria-hidden="true">
          <path d="M22.5 11.2a8 8 0 1 0 0 9.6" />
          <circle cx="16.4" cy="16" r="2.3" />
        </svg>
        Cetera
      </a>
      <nav aria-label={text.menu}>
        {views
          .filter((view) => (view !== "access" && view !== "top") || permissions.value?.isRoot)
          .map((view) => (
            <a
              key={view}
              href={`#/${view}`}
              aria-current={route.value.view === view ? "page" : undefined}
              onClick={(event) => {
                event.preventDefault();
                go({ view, key: undefined });
              }}
            >
              {text.views[view]}
            </a>
          ))}
      </nav>
      <div class="state" role="status">
        {problem && (
          <a class={`badge severity-${severity}`} href="#/cluster">
            {problem}
          </a>
        )}
        {!connected.value || (now && !hasLeader.value) ? (
          <span class="lost">{connected.value ? text.noLeader : text.lost}</span>
        ) : (
          now && (
            <span class="revision" title={text.revisionWhy}>
              <i class={`dot ${problem ? severity : state ? "ok" : "unknown"}`} /> {text.revision(now.revision)}
            </span>
          )
        )}
        {isReadOnly.value && (
          <button type="button" class="badge" aria-haspopup="dialog" onClick={onReadOnly}>
            <Icon name="lock" /> {text.readOnly}
            <span class="only-wide">· {text.enableEditing}</span>
          </button>
        )}
      </div>
      <div class="tools">
        {session.value && (
          <button type="button" class="quiet" title={text.login.leave} onClick={logOut}>
            <Icon name="user" /> <bdi class="user">{plainText(session.value.user)}</bdi>
          </button>
        )}
        <button
          type="button"
          class="quiet"
          lang={language.value === "en" ? "zh-CN" : "en"}
          onClick={() => choose(language.value === "en" ? "zh" : "en")}
        >
          {text.otherLanguage}
        </button>
        <button
          type="button"
          class="quiet square"
          aria-label={text.theme[theme.value]}
          title={text.theme[theme.value]}
          onClick={switchTheme}
        >
          <Icon name={THEME_ICONS[theme.value]} />
        </button>
        <button
          type="button"
          class="quiet square only-wide"
          aria-label={text.shortcuts}
          title={text.shortcuts}
          onClick={onHelp}
        >
          <Icon name="keyboard" />
        </button>
      </div>
    </header>
  );
}
