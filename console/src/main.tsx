import { render } from "preact";
import { isDiscarded } from "./api/session";
import { App } from "./App";
import "./style/console.css";

const place = document.getElementById("app");
if (place) {
  render(<App />, place);
  isDiscarded.subscribe((discarded) => {
    if (discarded) render(null, place);
  });
}
