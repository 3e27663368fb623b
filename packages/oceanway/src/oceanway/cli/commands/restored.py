"""`oceanway restored`: says whether the five restored databases are production or a copy."""

from pydantic import SecretStr

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption, YesOption
from oceanway.installation.layout import Database
from oceanway.installation.settings import load_settings
from seapost.internal import DatabaseSettings, MixedOption, Output, Restored, RoleArgument


def restored(
    role: RoleArgument,
    mixed: MixedOption = False,
    yes: YesOption = False,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Say whether the restored databases are production or a copy. Those from a dump deliver nothing until then.

    A copy gives up every unfinished delivery, after a confirmation, and pauses its webhook. Connects as
    `oceanway init` does. Safe to repeat.
    """
    settings, output = load_settings(config), Output(as_json=as_json)
    databases = [DatabaseSettings(dsn=SecretStr(settings.dsn(one))) for one in Database]
    documents, lines = Restored(databases, output, is_mixed=mixed, is_confirmed=yes).answer(role)
    output.emit({"databases": documents}, *lines)
    return ExitCode.DONE
