// Repeats ../clients.test.js, with the accessibility scans also at the width of a phone.

import { scanPhonesToo } from "../support/harness.js";
import "../clients.test.js";

scanPhonesToo();
